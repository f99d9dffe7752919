"""A PyTorch model with running statistics, which its checkpoints must keep."""

import torch


def dataset(config: dict[str, int]) -> torch.Tensor:
    return torch.linspace(-1, 2, 120).reshape(40, 3)


def model(config: dict[str, int]) -> torch.nn.Module:
    return torch.nn.Sequential(torch.nn.BatchNorm1d(3), torch.nn.Linear(3, 3))


def loss(model: torch.nn.Module, batch: torch.Tensor) -> torch.Tensor:
    return torch.square(model(batch) - batch).sum()
