"""The program of tables.py: a cross network over one table, or two towers. Updates print the time."""

from __future__ import annotations

import time
from typing import Any

import torch
from torch import nn

FIELDS = 8  # rows that an example looks up


class Net(nn.Module):
    def __init__(self, rows: int, width: int) -> None:
        super().__init__()
        self.table = nn.Embedding(rows, width, sparse=True, _weight=torch.empty(rows, width))
        self.table.weight.data.uniform_(-0.05, 0.05)
        wide = FIELDS * width
        self.cross = nn.Linear(wide, wide)
        self.top = nn.Sequential(nn.Linear(wide, 64), nn.ReLU(), nn.Linear(64, width))

    def forward(self, ids: torch.Tensor) -> tuple[torch.Tensor, torch.Tensor]:
        rows = self.table(ids)
        z = rows.flatten(1)
        return self.top(z * self.cross(z) + z), rows[:, 0]


def dataset(config: dict[str, int]) -> torch.Tensor:
    return torch.randint(
        config["rows"], (65536, FIELDS), generator=torch.Generator().manual_seed(1)
    )


def model(config: dict[str, int]) -> Net:
    return Net(config["rows"], config["width"])


def loss(model: Any, ids: torch.Tensor) -> torch.Tensor:
    logits, clicked = model(ids)[0][:, 0], (ids[:, 0] % 2).float()
    return nn.functional.binary_cross_entropy_with_logits(logits, clicked, reduction="sum")


def encode(model: Any, ids: torch.Tensor) -> Any:
    return model(ids)


def joint_loss(_: Any, encoded: tuple[torch.Tensor, torch.Tensor], first: int = 0) -> torch.Tensor:
    """first is the item of the first user, for a process that has only some users."""
    users, items = encoded
    labels = first + torch.arange(len(users))
    return nn.functional.cross_entropy(users @ items.T, labels, reduction="sum")


def optimizer(model: Any, _: Any) -> torch.optim.Optimizer:
    return torch.optim.Adagrad(model.parameters(), 0.02)


def update(_: Any, optimizer: torch.optim.Optimizer, step: int) -> None:
    optimizer.step()
    print(f"update {step} at {time.monotonic():.6f}", flush=True)
