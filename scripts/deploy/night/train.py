"""Fits a mean, for the tests of docs/guides/trainer/schedules.md."""

from typing import Any

import numpy as np


def dataset(config: dict[str, Any]) -> list[Any]:
    return list(np.linspace(0, 0.5, 64, dtype=np.float32))


def init(config: dict[str, Any]) -> dict[str, Any]:
    return {"mean": np.zeros(1, np.float32)}


def gradient(params: dict[str, Any], batch: Any) -> tuple[Any, dict[str, Any]]:
    error = params["mean"] - batch
    return (error**2).sum() / 2, {"mean": error.sum(keepdims=True)}


def evaluate(params: dict[str, Any], config: dict[str, Any]) -> dict[str, float]:
    return {"val_loss": abs(float(params["mean"][0]) - 0.25) + config["noise"]}
