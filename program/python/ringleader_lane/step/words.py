"""Sums gradients where they lie, as words of exact32: see exact/block.go for the formulas.

A step then copies one vector of words to the host, whatever its number of shards. Only operators
whose results IEEE 754 fixes are used, so the words are those that the worker would compute.
"""

from __future__ import annotations

import base64
from typing import Any, Literal, Protocol

import numpy

from ..runtime.messages import SumAnswer, SumRequest, Unfit

BLOCK = 256  # elements that share an exponent
ALIGNMENT = 16  # elements; fast kernels want tensors at multiples of 64 bytes


def lay_out(sizes: dict[str, int]) -> dict[str, int]:
    """Returns the elements that each tensor takes in the gradient, which has whole blocks."""
    padded = {name: size + -size % ALIGNMENT for name, size in sizes.items()}
    total = sum(padded.values())  # 0 if the model has only tables
    padded[next(reversed(padded))] += -total % BLOCK if total else BLOCK
    return padded


class Kernel(Protocol):
    """The part of a sum that computes on the device."""

    def begin(self, scales: Any, limit: float) -> None:
        """Sets the words to 0. scales has a float32 for each block."""

    def add(self) -> tuple[Any, Any]:
        """Adds each block of the gradient whose scaled magnitudes are below the limit.

        Returns the numbers of the other blocks, and their largest magnitudes.
        """

    def read_blocks(self, blocks: Any) -> Any:
        """Returns blocks of the gradient: len(blocks) x BLOCK."""

    def take(self) -> tuple[Any, int]:
        """Writes the words to the worker's memory.

        Returns the largest magnitude that each block has had, and the words' sum mod 2^32.
        """


class WordSum:
    """The sum over the shards of one pass."""

    def __init__(self, kernel: Kernel, request: SumRequest) -> None:
        exponents = numpy.frombuffer(base64.b64decode(request["exponents"]), numpy.int8)
        self.kernel, self.fraction = kernel, request["fraction"]
        self.scales = numpy.ldexp(1.0, self.fraction - exponents.astype(int))
        self.outgrown: list[tuple[Any, Any]] = []  # numbers and elements of blocks, for the worker
        kernel.begin(self.scales.astype(numpy.float32), 2.0**self.fraction - 0.5)

    def add_gradient(self) -> Unfit:
        """Adds a shard. Returns the first element that is NaN, and the first that is too large."""
        blocks, largest = self.kernel.add()
        if not len(blocks):
            return {}
        limits = 2.0 ** (2 * self.fraction - 1) / self.scales[blocks]  # of exact.SplitOutlier
        found: Unfit = {}
        kinds: dict[Literal["nan", "overflow"], Any] = {
            "nan": numpy.isnan(largest),
            "overflow": largest >= limits,
        }
        for kind, bad in kinds.items():
            if bad.any():
                first = bad.argmax()
                row = abs(self.kernel.read_blocks(blocks[first : first + 1])[0])
                element = (numpy.isnan(row) if kind == "nan" else row >= limits[first]).argmax()
                found[kind] = int(blocks[first] * BLOCK + element)
        if not found:
            self.outgrown.append((blocks, self.kernel.read_blocks(blocks)))
        return found

    def take(self) -> SumAnswer:
        largest, total = self.kernel.take()
        return {
            "largest": base64.b64encode(largest.tobytes()).decode(),
            "total": total & 0xFFFFFFFF,
            "blocks": [int(block) for blocks, _ in self.outgrown for block in blocks],
            "elements": base64.b64encode(b"".join(x.tobytes() for _, x in self.outgrown)).decode(),
        }
