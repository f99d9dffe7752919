"""Many small layers, so that work for each tensor stands out. It runs only on a GPU."""

import torch
from torch import nn


def dataset(config: dict[str, int]) -> torch.Tensor:
    return torch.randn(48, 8, 3, 3)


def model(config: dict[str, int]) -> nn.Module:
    def make_block() -> nn.Module:
        return nn.Sequential(nn.Conv2d(8, 8, 1, bias=False), nn.BatchNorm2d(8), nn.ReLU())

    return nn.Sequential(nn.Dropout(0.1), *(make_block() for _ in range(config["blocks"])))


def loss(model: nn.Module, batch: torch.Tensor, step: int) -> torch.Tensor:
    torch.cuda.nvtx.mark(f"step {step}")
    return torch.square(model(batch) - batch).sum()


def optimizer(model: nn.Module, config: dict[str, int]) -> torch.optim.Optimizer:
    return torch.optim.SGD(model.parameters(), lr=0.001, momentum=0.9)
