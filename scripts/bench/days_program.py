"""The click model of days_kuairand.py. A row's first value does not depend on the table's size."""

from __future__ import annotations

import pathlib
from collections.abc import Iterator
from typing import Any

import numpy  # noqa: F401  loads the C++ library that both pyarrow and PyTorch accept
import pyarrow.parquet as pq
import torch
from torch import nn

WIDTH = 8


def dataset(config: dict[str, Any]) -> list[pathlib.Path]:
    return sorted(pathlib.Path(config["folder"]).glob("*/*.parquet"))


def read(part: pathlib.Path) -> Iterator[Any]:
    yield from pq.ParquetFile(part).iter_batches(1000, use_threads=False)


def make_table(rows: int, frequency: float) -> nn.Embedding:
    first = 0.1 * torch.sin(frequency * torch.arange(rows * WIDTH, dtype=torch.float64))
    return nn.Embedding.from_pretrained(first.float().view(rows, WIDTH), freeze=False, sparse=True)


class Clicks(nn.Module):
    def __init__(self, users: int, videos: int) -> None:
        super().__init__()
        self.users, self.videos = make_table(users, 1), make_table(videos, 2)
        self.top = nn.Linear(2 * WIDTH, 1)
        self.top.weight.data.copy_(torch.linspace(-0.3, 0.3, 2 * WIDTH))
        self.top.bias.data.zero_()

    def forward(self, batch: dict[str, torch.Tensor]) -> torch.Tensor:
        rows = self.users(batch["user"]), self.videos(batch["video"])
        return self.top(torch.cat(rows, 1))[:, 0]


def model(config: dict[str, Any]) -> Clicks:
    return Clicks(config["users"], config["videos"])


def loss(model: Clicks, batch: dict[str, torch.Tensor]) -> torch.Tensor:
    logits, clicks = model(batch), batch["click"]
    return nn.functional.binary_cross_entropy_with_logits(logits, clicks, reduction="sum")


def optimizer(model: Clicks, config: dict[str, Any]) -> list[torch.optim.Optimizer]:
    tables = [model.users.weight, model.videos.weight]
    return [
        torch.optim.Adagrad(tables, lr=0.05, initial_accumulator_value=1e-4),
        torch.optim.Adam(model.top.parameters()),
    ]
