"""Reads a stream of dicts. With what.program.columns, each is a table of two examples."""

from collections.abc import Iterator
from typing import Any

import numpy as np


def dataset(config: dict[str, Any]) -> list[int]:
    return config.get("parts", [9, 10])


def read(part: int) -> Iterator[dict[str, Any]]:
    for x in range(part):
        yield {"x": np.float32([x, part])}


def init(config: dict[str, Any]) -> dict[str, Any]:
    return {"weight": np.float32([0.5, 0.5])}


def gradient(params: dict[str, Any], batch: Any) -> tuple[Any, Any]:
    x = batch["x"].ravel()
    error = params["weight"][0] * x + params["weight"][1] - 2 * x
    return (error**2).sum() / 2, {"weight": np.float32([(error * x).sum(), error.sum()])}
