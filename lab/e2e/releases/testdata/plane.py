"""Fits a plane. Each operation is one float32 operation per element, so all machines agree."""

import os

import numpy as np

Array = np.typing.NDArray[np.float32]
Params = dict[str, Array]


def dataset(config: dict[str, int]) -> list[tuple[Array, np.float32]]:
    points = [np.array([i % 7 - 3, i % 5 - 2], np.float32) / 4 for i in range(config["points"])]
    return [(p, p[0] - 2 * p[1] + 1) for p in points]


def init(config: dict[str, int]) -> Params:
    return {"slope": np.full((1, 2), 0.25, np.float32), "height": np.zeros(1, np.float32)}


def gradient(params: Params, batch: tuple[Array, Array], step: int) -> tuple[float, Params]:
    if step == int(os.environ.get("FAIL_AT", "-1")):
        raise RuntimeError("FAIL_AT is set")
    loss, total = 0.0, {name: np.zeros_like(value) for name, value in params.items()}
    for point, target in zip(*batch, strict=True):
        terms = params["slope"][0] * point
        miss = terms[0] + terms[1] + params["height"][0] - target
        loss += float(miss * miss) / 2
        total["slope"] += miss * point
        total["height"] += miss
    return loss, total


def evaluate(params: Params, config: dict[str, int]) -> dict[str, float]:
    print("the plane was evaluated")
    return {"height": float(params["height"][0])}
