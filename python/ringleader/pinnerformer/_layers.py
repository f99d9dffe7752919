"""The layers of PinnerFormer. Their attributes give the tensors their names in checkpoints."""

import math
from collections.abc import Sequence

import torch
from torch import Tensor, nn
from torch.nn import functional


class TimeEncoding(nn.Module):
    """Turns milliseconds into a cosine and a sine for each period, and a logarithm."""

    def __init__(self, periods: Sequence[float]) -> None:
        super().__init__()
        self.periods = periods  # in seconds; a buffer would lose its precision in model.float()
        self.phase = nn.Parameter(torch.zeros(2 * len(periods)))

    def forward(self, milliseconds: Tensor) -> Tensor:
        seconds = milliseconds.clamp(min=0).double()[..., None] / 1000
        periods = seconds.new_tensor(self.periods)
        angles = (2 * math.pi * seconds.fmod(periods) / periods).to(self.phase.dtype)
        waves = (angles + self.phase[0::2]).cos(), (angles + self.phase[1::2]).sin()
        logarithm = 0.1 * seconds.log1p().to(angles.dtype)
        return torch.cat([torch.stack(waves, -1).flatten(-2), logarithm], -1)


class FeedForward(nn.Module):
    def __init__(self, inputs: int, hidden: int, outputs: int, dropout: float = 0) -> None:
        super().__init__()
        self.up, self.down = nn.Linear(inputs, hidden), nn.Linear(hidden, outputs)
        self.dropout = nn.Dropout(dropout)

    def forward(self, x: Tensor) -> Tensor:
        y: Tensor = self.down(self.dropout(functional.gelu(self.up(x))))
        return y


class Attention(nn.Module):
    """Is causal, so no action sees the padding behind its history."""

    def __init__(self, width: int, heads: int) -> None:
        super().__init__()
        self.heads = heads
        self.qkv, self.output = nn.Linear(width, 3 * width), nn.Linear(width, width)

    def forward(self, x: Tensor) -> Tensor:
        q, k, v = self.qkv(x).unflatten(-1, (3, self.heads, -1)).permute(2, 0, 3, 1, 4)
        heads = functional.scaled_dot_product_attention(q, k, v, is_causal=True)
        y: Tensor = self.output(heads.transpose(1, 2).flatten(2))
        return y


class Block(nn.Module):
    def __init__(self, width: int, heads: int, hidden: int, dropout: float) -> None:
        super().__init__()
        self.norm1, self.attention = nn.LayerNorm(width), Attention(width, heads)
        self.norm2, self.ffn = nn.LayerNorm(width), FeedForward(width, hidden, width, dropout)
        self.dropout = nn.Dropout(dropout)

    def forward(self, x: Tensor) -> Tensor:
        x = x + self.dropout(self.attention(self.norm1(x)))
        y: Tensor = x + self.dropout(self.ffn(self.norm2(x)))
        return y
