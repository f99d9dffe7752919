"""A causal transformer in bfloat16. It has GPT-2's 124 million parameters with a width of 768 and
12 layers, and 1.1 billion with 2,048 and 20."""

import stamps
import torch
from torch import Tensor, nn
from torch.nn import functional

SIZES = {"vocabulary": 50304, "context": 1024}
HEAD = 64


class Block(nn.Module):
    def __init__(self, width: int) -> None:
        super().__init__()
        self.norm1 = nn.LayerNorm(width)
        self.qkv = nn.Linear(width, 3 * width)
        self.output = nn.Linear(width, width)
        self.norm2 = nn.LayerNorm(width)
        self.up = nn.Linear(width, 4 * width)
        self.down = nn.Linear(4 * width, width)

    def forward(self, x: Tensor) -> Tensor:
        qkv = self.qkv(self.norm1(x)).chunk(3, -1)
        q, k, v = (t.unflatten(-1, (-1, HEAD)).transpose(1, 2) for t in qkv)
        heads = functional.scaled_dot_product_attention(q, k, v, is_causal=True)
        x = x + self.output(heads.transpose(1, 2).flatten(2))
        return x + self.down(functional.gelu(self.up(self.norm2(x))))


class LanguageModel(nn.Module):
    def __init__(self, width: int, layers: int, vocabulary: int, context: int) -> None:
        super().__init__()
        self.tokens = nn.Parameter(0.02 * torch.randn(vocabulary, width))
        self.positions = nn.Parameter(0.02 * torch.randn(context, width))
        self.blocks = nn.Sequential(*(Block(width) for _ in range(layers)))
        self.last = nn.LayerNorm(width)

    def forward(self, text: Tensor) -> Tensor:
        x = functional.embedding(text, self.tokens) + self.positions
        return functional.linear(self.last(self.blocks(x)), self.tokens)


def dataset(config: dict[str, int]) -> Tensor:
    """The frequency of a token falls with its rank, as in a language."""
    sizes = SIZES | config
    return (sizes["vocabulary"] ** torch.rand(8192, sizes["context"] + 1)).long() - 1


def model(config: dict[str, int]) -> nn.Module:
    return LanguageModel(**(SIZES | config))


def loss(model: nn.Module, text: Tensor, step: int) -> tuple[Tensor, int]:
    stamps.mark_step(step)
    targets = text[:, 1:].flatten()
    with torch.autocast(text.device.type, torch.bfloat16):
        logits = model(text[:, :-1]).flatten(0, 1)
        return functional.cross_entropy(logits, targets, reduction="sum"), len(targets)
