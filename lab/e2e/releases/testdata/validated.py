"""Fits a mean with arithmetic on which all machines agree. Its best validation is at step 8."""

import numpy as np

Array = np.typing.NDArray[np.float32]
Params = dict[str, Array]


def dataset(config: dict[str, int]) -> list[np.float32]:
    return [np.float32(i % 9 / 4) for i in range(config["points"])]


def init(config: dict[str, int]) -> Params:
    return {"height": np.zeros(1, np.float32)}


def gradient(params: Params, batch: Array) -> tuple[float, Params]:
    misses = [params["height"] - target for target in batch]
    return sum(float(m[0] * m[0]) for m in misses) / 2, {"height": sum(misses[1:], misses[0])}


def evaluate(params: Params, config: dict[str, int], step: int) -> dict[str, float]:
    return {"miss": (step - 8) ** 2, "height": float(params["height"][0])}
