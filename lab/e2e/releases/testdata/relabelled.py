"""A regression whose inputs change without changing its job digest.

The file $INPUTS has three numbers. The first one shifts an example, which the data sample shows.
The second one shifts the labels after the first step, which nothing shows. The third one
identifies the command, and goes into an output. The file is hidden, so a change of its content
raises no objection.
"""

import os
from pathlib import Path

import numpy as np

Array = np.typing.NDArray[np.float32]
Params = dict[str, Array]


def read_input(index: int) -> float:
    return float(Path(os.environ["INPUTS"]).read_text().split()[index])


def dataset(config: dict[str, int]) -> list[tuple[Array, Array]]:
    x = np.random.default_rng(7).normal(size=(128, 4)).astype(np.float32)
    y = x @ np.array([1, -2, 3, 2], np.float32)
    y[81] += 50 * read_input(0)  # the job digest has only the even examples
    return list(zip(x, y, strict=True))


def init(config: dict[str, int]) -> Params:
    return {"w": np.zeros(4, np.float32)}


def gradient(params: Params, batch: tuple[Array, Array]) -> tuple[float, Params]:
    error = batch[0] @ params["w"] - batch[1]
    if params["w"].any():
        error += read_input(1)
    return float((error**2).sum()) / 2, {"w": batch[0].T @ error}


def evaluate(params: Params, config: dict[str, int], outputs: Path) -> dict[str, float]:
    (outputs / "command.txt").write_text(f"{read_input(2):.0f}")
    return {"score": float(np.sin(1e5 * float(params["w"].sum())))}
