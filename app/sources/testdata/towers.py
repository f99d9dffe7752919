"""Has a joint loss, and an update that lowers the learning rate by what it sees of a gradient."""

import os
from typing import Any

import torch


def dataset(config: dict[str, Any]) -> torch.Tensor:
    return torch.linspace(-1, 1, 32).reshape(16, 2)


def model(config: dict[str, Any]) -> torch.nn.Linear:
    return torch.nn.Linear(2, 2)


def encode(model: torch.nn.Linear, batch: Any, step: int, epoch: int) -> torch.Tensor:
    if step == 1:
        with open(os.environ["MARKS"], "a", encoding="ascii") as file:
            file.write("encode ")
    return model(batch)


def joint_loss(model: torch.nn.Linear, encoded: torch.Tensor) -> torch.Tensor:
    return (encoded @ encoded.T).logsumexp(1).sum()


def optimizer(model: torch.nn.Linear, config: dict[str, Any]) -> torch.optim.SGD:
    return torch.optim.SGD(model.parameters(), lr=0.1)


def update(model: torch.nn.Linear, optimizer: torch.optim.SGD, step: int) -> None:
    optimizer.step()
    if step == 1 and model.weight.grad is not None and model.weight.grad.any():
        optimizer.param_groups[0]["lr"] /= 2
