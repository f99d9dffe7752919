"""The sum of gradients as words, against exact arithmetic."""

from __future__ import annotations

import base64
from fractions import Fraction
from typing import Any

import numpy
import pytest

from ringleader_lane.arrays.recipe import ArrayGradient
from ringleader_lane.step.words import BLOCK, WordSum

FRACTION, EXPONENTS = 20, [2, -3]


class NumPyKernel:
    def __init__(self) -> None:
        self.kernel = ArrayGradient(on_gpu=False)
        self.kernel.shared = self.shared = numpy.zeros(2 * BLOCK, numpy.float32)

    def set_gradient(self, values: Any) -> None:
        self.kernel.vector = values


class JaxKernel(NumPyKernel):
    def __init__(self) -> None:
        pytest.importorskip("jax")
        super().__init__()
        self.kernel.on_gpu = True


class TorchKernel:
    def __init__(self) -> None:
        self.torch = pytest.importorskip("torch")
        from ringleader_lane.torch.gradient import TorchGradient

        self.kernel = TorchGradient(self.torch.device("cpu"))
        self.kernel.shared = self.kernel.vector = self.torch.zeros(2 * BLOCK)
        self.shared = self.kernel.shared.numpy()

    def set_gradient(self, values: Any) -> None:
        self.kernel.vector = self.torch.from_numpy(values)


@pytest.fixture(params=[NumPyKernel, JaxKernel, TorchKernel])
def device(request: pytest.FixtureRequest) -> Any:
    return request.param()


def begin_sum(device: Any) -> WordSum:
    exponents = base64.b64encode(numpy.int8(EXPONENTS).tobytes()).decode()
    return WordSum(device.kernel, {"exponents": exponents, "fraction": FRACTION})


def test_words_are_sums_of_rounded_shards(device: Any) -> None:
    shards = numpy.random.default_rng(1).uniform(-0.1, 0.1, (3, 2 * BLOCK)).astype(numpy.float32)
    total = begin_sum(device)
    for shard in shards:
        device.set_gradient(shard)
        assert total.add_gradient() == {}
    answer = total.take()
    want = [
        sum(round(Fraction(float(x)) * 2 ** (FRACTION - EXPONENTS[i // BLOCK])) for x in column)
        for i, column in enumerate(shards.T)
    ]
    assert device.shared.view(numpy.int32).tolist() == want
    assert answer["total"] == sum(want) % 2**32


@pytest.mark.parametrize(("value", "kind"), [(numpy.nan, "nan"), (1e30, "overflow")])
def test_an_unfit_element_is_named(device: Any, value: float, kind: str) -> None:
    shard = numpy.zeros(2 * BLOCK, numpy.float32)
    shard[300] = value
    total = begin_sum(device)
    device.set_gradient(shard)
    assert total.add_gradient() == {kind: 300}
