"""A stream with noise. Its parts differ in length, so the shards end their passes apart."""

from collections.abc import Iterator

import torch


def dataset(config: dict[str, int]) -> list[int]:
    return [19, 4, 0, 31, 12, 25, 9, 14]


def read(part: int) -> Iterator[dict[str, torch.Tensor | float]]:
    for i in range(part):
        yield {"x": torch.tensor([i / 16, part / 32]) + torch.rand(2) / 8, "y": i % 3 / 2}


def model(config: dict[str, int]) -> torch.nn.Module:
    return torch.nn.Sequential(torch.nn.Linear(2, 6), torch.nn.Tanh(), torch.nn.Linear(6, 1))


def loss(model: torch.nn.Module, batch: dict[str, torch.Tensor]) -> torch.Tensor:
    return torch.square(model(batch["x"])[:, 0] - batch["y"].float()).sum()
