"""Fits a line. Its weights depend on the order of the examples, on config and on a variable."""

import os
import signal
from typing import Any

import numpy as np


def dataset(config: dict[str, Any]) -> list[Any]:
    return [np.float32(x / 10) for x in range(22)]


def init(config: dict[str, Any]) -> dict[str, Any]:
    return {"weight": np.float32([config.get("first", 0.5), float(os.environ.get("BIAS", "0"))])}


def gradient(params: dict[str, Any], batch: Any, step: int) -> tuple[Any, Any]:
    if step == 2 and os.environ.get("HANGS") == "gradient":
        signal.pause()
    error = params["weight"][0] * batch + params["weight"][1] - 2 * batch
    return (error**2).sum() / 2, {"weight": np.float32([(error * batch).sum(), error.sum()])}


def evaluate(params: dict[str, Any], config: dict[str, Any]) -> dict[str, float]:
    if os.environ.get("HANGS") == "evaluate":
        signal.pause()
    return {"one": 1.0, "two": 2.0}
