"""Sums gradients on a GPU, as words of exact32: see exact/block.go for the formulas.

A step then copies one vector of words to the host, whatever its number of shards. Only operators
whose results IEEE 754 fixes are used, so the words are those of words.c.
"""

from __future__ import annotations

from typing import Any, Protocol

import numpy

from .words import BLOCK, Words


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

    def take(self) -> tuple[Any, Any, Any]:
        """Returns the words, and for each block its largest magnitude and its total mod 2^32."""


class DeviceSum:
    """The sum over the shards of one request. The host adds the blocks that need carries."""

    def __init__(self, kernel: Kernel, words: Words) -> None:
        self.kernel, self.words, self.fraction = kernel, words, words.sum.fraction
        self.scales = numpy.ldexp(1.0, self.fraction - words.exponents.astype(int))
        self.outgrown: list[tuple[Any, Any]] = []  # numbers and elements of blocks
        kernel.begin(self.scales.astype(numpy.float32), 2.0**self.fraction - 0.5)

    def add_gradient(self) -> None:
        blocks, largest = self.kernel.add()
        if not len(blocks):
            return
        limits = 2.0 ** (2 * self.fraction - 1) / self.scales[blocks]  # of exact.SplitOutlier
        unfit = [bad.argmax() for bad in (numpy.isnan(largest), largest >= limits) if bad.any()]
        if unfit:
            for block in blocks[unfit]:
                elements = numpy.array(self.kernel.read_blocks(numpy.array([block])))
                self.words.mark_unfit(elements.ctypes.data, int(block) * BLOCK)
        else:
            self.outgrown.append((blocks, self.kernel.read_blocks(blocks)))

    def finish(self) -> None:
        self.words.add_words(*self.kernel.take())
        for blocks, elements in self.outgrown:
            rows, values = blocks.astype(numpy.int64), numpy.ascontiguousarray(elements)
            self.words.add_rows(values.ctypes.data, 0, BLOCK, rows.ctypes.data, len(rows))
