"""A stream without PyTorch, whose evaluation has a score and writes an output."""

from collections.abc import Iterator
from pathlib import Path

import numpy as np

Array = np.typing.NDArray[np.float32]
Params = dict[str, Array]


def dataset(config: dict[str, int]) -> list[int]:
    return [7, 12, 5, 9]


def read(part: int) -> Iterator[Array]:
    for i in range(part):
        yield np.array([i, part], np.float32)


def init(config: dict[str, int]) -> Params:
    return {"w": np.zeros(2, np.float32)}


def gradient(params: Params, batch: Array) -> tuple[float, Params]:
    error = params["w"] - batch
    return float((error**2).sum()) / 2, {"w": error.sum(axis=0)}


def evaluate(params: Params, config: dict[str, int], outputs: Path) -> dict[str, float]:
    (outputs / "weights.txt").write_text(str(params["w"]))
    return {"score": -float(params["w"].sum())}
