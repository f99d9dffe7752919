"""A stream that yields columns, into a sparse embedding table with a custom optimizer."""

from collections.abc import Iterator

import numpy as np
import torch


def dataset(config: dict[str, int]) -> list[int]:
    return [23, 41, 8, 30, 17, 36]


def read(part: int) -> Iterator[dict[str, np.ndarray]]:
    for rows in np.array_split(np.arange(part), 2):
        yield {"item": rows * part % 37, "clicked": np.float32(rows % 4 == 0)}


def model(config: dict[str, int]) -> torch.nn.Module:
    return torch.nn.Embedding(37, 3, sparse=True)


def loss(model: torch.nn.Module, batch: dict[str, torch.Tensor]) -> torch.Tensor:
    return torch.square(model(batch["item"]).mean(1) - batch["clicked"]).sum()


def optimizer(model: torch.nn.Module, config: dict[str, int]) -> torch.optim.Optimizer:
    return torch.optim.SparseAdam(model.parameters(), lr=0.05)
