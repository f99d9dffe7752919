"""Fits the mean of some numbers."""

from typing import Any

import numpy as np
from checks import check_deployment

Params = dict[str, np.ndarray]


def dataset(config: dict[str, Any]) -> np.ndarray:
    check_deployment(config["key"], config["in_image"])
    return np.arange(64, dtype=np.float32)


def init(config: dict[str, Any]) -> Params:
    return {"mean": np.zeros(1, np.float32)}


def gradient(params: Params, batch: np.ndarray) -> tuple[float, Params]:
    error = params["mean"] - batch
    return (error**2).sum() / 2, {"mean": error.sum(keepdims=True)}
