"""A PyTorch model with two optimizers, a scheduler, and a frozen table that is a constant."""

from typing import Any

import torch


def dataset(config: dict[str, int]) -> torch.Tensor:
    return torch.arange(40) * 7 % 23


def model(config: dict[str, int]) -> torch.nn.Sequential:
    table = torch.nn.Embedding.from_pretrained((torch.arange(65536.0) % 5).reshape(-1, 4))  # type: ignore[no-untyped-call,unused-ignore]
    return torch.nn.Sequential(table, torch.nn.Linear(4, 3), torch.nn.Linear(3, 1))


def loss(model: torch.nn.Sequential, batch: torch.Tensor) -> torch.Tensor:
    return torch.square(model(batch)[:, 0] - batch % 2).sum()


def optimizer(model: torch.nn.Sequential, config: dict[str, int]) -> dict[str, Any]:
    adam = torch.optim.AdamW(model[1].parameters(), lr=0.05)
    sgd = torch.optim.SGD(model[2].parameters(), lr=0.01, momentum=0.5)
    return {"adam": adam, "sgd": sgd, "rate": torch.optim.lr_scheduler.StepLR(adam, 8, 0.5)}


def update(model: torch.nn.Sequential, optimizer: dict[str, Any]) -> None:
    for part in optimizer.values():
        part.step()
