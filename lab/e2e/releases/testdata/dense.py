"""A PyTorch model whose gradients arrive in each way that a step must handle.

The job with a built-in optimizer ignores the last two functions.
"""

from typing import Any

import torch
from torch import nn


class Net(nn.Module):
    def __init__(self) -> None:
        super().__init__()
        self.words = nn.Embedding(20_000, 8, padding_idx=0)  # a shard touches few rows
        self.classes = nn.Embedding(11, 8)  # is the output layer too
        self.repeated = nn.Linear(8, 8)  # gets two gradients in a shard
        self.optional = nn.Linear(8, 8)  # gets none in some shards, and in some whole steps
        self.thawed = nn.Linear(8, 8).requires_grad_(False)
        self.norm = nn.Sequential(nn.BatchNorm1d(8), nn.Dropout(0.2))


def dataset(config: dict[str, int]) -> torch.utils.data.TensorDataset:
    words = torch.arange(2 * 73).reshape(73, 2) ** 2 % 97 * 200
    return torch.utils.data.TensorDataset(words, torch.arange(73) * 3 % 11)


def model(config: dict[str, int]) -> Net:
    return Net()


def loss(model: Net, batch: list[torch.Tensor], step: int) -> dict[str, torch.Tensor]:
    words, label = batch
    x = model.words(words).sum(1) + model.classes((label + 1) % 11)
    x = model.repeated(model.norm(model.repeated(x)).tanh())
    if step % 4 and label[0] % 2:
        x = model.optional(x)
    scores = model.thawed(x) @ model.classes.weight.T
    total = nn.functional.cross_entropy(scores, label, reduction="sum")
    # Gradients that leap are outliers for the exponents of the step before.
    weight = 1000 if step % 7 == 5 else 1
    return {"loss": weight * total, "accuracy": (scores.argmax(1) == label).sum()}


def optimizer(model: Net, config: dict[str, int], steps: int) -> list[Any]:
    adam = torch.optim.AdamW(model.parameters(), lr=0.02)
    return [adam, torch.optim.lr_scheduler.CosineAnnealingLR(adam, steps)]


def update(model: Net, optimizer: list[Any], step: int) -> None:
    nn.utils.clip_grad_norm_(model.parameters(), 2.0)
    for part in optimizer:
        part.step()
    if step == 9:
        model.thawed.requires_grad_(True)
