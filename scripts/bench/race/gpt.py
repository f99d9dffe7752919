"""A causal transformer of 10 million parameters, whose output layer is its table of tokens."""

import torch
from torch import nn

VOCABULARY, CONTEXT, WIDTH, HEADS, LAYERS = 8192, 128, 320, 5, 6


class LanguageModel(nn.Module):
    def __init__(self):
        super().__init__()
        self.tokens = nn.Embedding(VOCABULARY, WIDTH)
        nn.init.normal_(self.tokens.weight, std=0.02)
        self.positions = nn.Parameter(0.02 * torch.randn(CONTEXT, WIDTH))
        self.layers = nn.ModuleList(
            nn.TransformerEncoderLayer(WIDTH, HEADS, 4 * WIDTH, 0.0, "gelu", batch_first=True, norm_first=True)
            for _ in range(LAYERS)
        )
        self.last = nn.LayerNorm(WIDTH)

    def forward(self, text):
        hidden, mask = self.tokens(text) + self.positions, nn.Transformer.generate_square_subsequent_mask(CONTEXT)
        for layer in self.layers:
            hidden = layer(hidden, mask, is_causal=True)
        return self.last(hidden) @ self.tokens.weight.T


def dataset(config):  # the frequency of a token falls with its rank, as in a language
    return (VOCABULARY ** torch.rand(2000, CONTEXT + 1)).long() - 1


def model(config):
    return LanguageModel()


def loss(model, text):
    logits, targets = model(text[:, :-1]), text[:, 1:]
    return nn.functional.cross_entropy(logits.flatten(0, 1), targets.flatten(), reduction="sum"), targets.numel()
