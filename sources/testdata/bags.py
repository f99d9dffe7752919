"""Takes the mean of rows whose width is no multiple of 64 bytes, which version 0.6 gathered."""

from typing import Any

import torch


def dataset(config: dict[str, Any]) -> Any:
    return torch.arange(48).view(16, 3)


def model(config: dict[str, Any]) -> Any:
    return torch.nn.EmbeddingBag(16384, 33)


def loss(model: Any, batch: Any) -> Any:
    return model(batch).sin().sum()
