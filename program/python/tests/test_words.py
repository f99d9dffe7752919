"""The sum of gradients as words, against exact arithmetic."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import numpy
import pytest
from sums import Memory, WorkerSum

from ringleader_lane.arrays.gradient import ArrayGradient
from ringleader_lane.core.messages import Unfit
from ringleader_lane.step.words import BLOCK, LARGE, Words, lay_out

SIZES = {"first": 5, "large": LARGE + 3, "small": 700, "last": 2 * LARGE}
FITS: Unfit = {"nan": -1, "overflow": -1}

Add = Callable[[dict[str, Any]], None]


def open_arrays(on_gpu: bool, sizes: dict[str, int]) -> tuple[Any, Add]:
    gradient = ArrayGradient(on_gpu)
    gradient.arrange({name: [n] for name, n in SIZES.items()}, sizes)
    return gradient, gradient.take_arrays


def open_jax(sizes: dict[str, int]) -> tuple[Any, Add]:
    pytest.importorskip("jax")
    return open_arrays(True, sizes)


def open_torch(sizes: dict[str, int]) -> tuple[Any, Add]:
    torch = pytest.importorskip("torch")
    from ringleader_lane.torch.gradient import TorchGradient

    gradient = TorchGradient(torch.device("cpu:0"), is_padded=True)  # takes the way of a GPU
    gradient.arrange({name: torch.zeros(n) for name, n in SIZES.items()}, sizes)

    def add(arrays: dict[str, Any]) -> None:
        for name, view in gradient.begin_shard(clear=False).items():
            view.copy_(torch.from_numpy(arrays[name]))

    return gradient, add


DEVICES = {"host": lambda sizes: open_arrays(False, sizes), "jax": open_jax, "torch": open_torch}


class Lane:
    def __init__(self, device: str, word_bytes: int, isa: int = 1) -> None:
        sizes = SIZES if device == "host" else lay_out(SIZES)  # the first has a partial block
        self.gradient, self.take = DEVICES[device](sizes)
        self.size, self.starts = sum(sizes.values()), numpy.cumsum([0, *sizes.values()])
        self.gradient.map_file(Memory(4 * self.size).send())
        self.gradient.floats[:] = 5  # the mean of the step before
        exponents = numpy.random.default_rng(0).integers(-3, 4, -(-self.size // BLOCK))
        self.sum, self.words = WorkerSum(self.size, word_bytes, exponents), Words()
        self.words.sum.isa = min(isa, self.words.sum.isa)

    def draw_shards(self, seed: int, count: int) -> Any:
        """Returns magnitudes over 40 powers of two, with ties, blocks of 0 and outliers."""
        draw = numpy.random.default_rng(seed)
        shape = count, self.size
        shards = draw.uniform(-1, 1, shape) * 2.0 ** draw.integers(-44, -3, shape)
        exponents = self.sum.exponents.repeat(BLOCK)[: self.size] * (self.sum.words.itemsize < 8)
        ties = (draw.integers(-99, 99, shape) + 0.5) * 2.0 ** (exponents - self.sum.fraction)
        shards = numpy.where(draw.random(shape) < 0.1, ties, shards)
        shards = numpy.where(draw.random(shape) < 1e-3, draw.uniform(-200, 200, shape), shards)
        shards[:, 3 * BLOCK : 6 * BLOCK] = 0
        for at, n, end in zip(self.starts, SIZES.values(), self.starts[1:], strict=False):
            shards[:, at + n : end] = 0
        return shards.astype(numpy.float32)

    def add(self, shards: Any, empty: bool = True) -> list[Unfit]:
        self.words.begin({**self.sum.request, "empty": empty}, *self.sum.send())
        found = []
        with self.gradient.add_to(self.words):
            for shard in shards:
                places = zip(SIZES.items(), self.starts, strict=False)
                self.take({name: shard[at : at + n] for (name, n), at in places})
                self.gradient.hand_over()
                found.append(self.words.finish_shard())
        return found


@pytest.mark.parametrize("word_bytes", [2, 4, 8])
@pytest.mark.parametrize(("device", "isa"), [("host", 0), ("host", 1), ("jax", 1), ("torch", 1)])
def test_words_are_sums_of_rounded_shards(device: str, isa: int, word_bytes: int) -> None:
    lane = Lane(device, word_bytes, isa)
    for seed in range(3):
        shards = lane.draw_shards(seed, 1 + seed)
        lane.sum.begin_pass()
        assert lane.add(shards) == [FITS] * len(shards)
        lane.sum.check(shards, lane.words.list_carries())


@pytest.mark.parametrize("device", DEVICES)
def test_a_sum_goes_on_in_a_second_request(device: str) -> None:
    lane = Lane(device, 4)
    shards = lane.draw_shards(0, 3)
    shards[0] = shards[0].clip(-0.1, 0.1)  # the worker keeps the carries of the first request
    lane.add(shards[:1])
    lane.add(shards[1:], empty=False)
    lane.sum.check(shards, lane.words.list_carries())
    assert lane.sum.header[0] == 3


@pytest.mark.parametrize("device", DEVICES)
@pytest.mark.parametrize("word_bytes", [2, 4, 8])
@pytest.mark.parametrize(
    ("value", "kind"), [(numpy.nan, "nan"), (1e30, "overflow"), (-numpy.inf, "overflow")]
)
def test_the_first_unfit_element_is_named(
    device: str, word_bytes: int, value: float, kind: str
) -> None:
    lane = Lane(device, word_bytes)
    shards, in_small = lane.draw_shards(0, 3), lane.starts[2] + 9
    shards[1, [in_small, lane.starts[3] + 300]] = value
    assert lane.add(shards) == [FITS, {**FITS, kind: in_small}, FITS]
