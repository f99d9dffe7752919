"""Sums gradients on a GPU, as words of exact32: see allreduce/exact/block.go for the formulas.

A step then copies one vector of words to the host, whatever its number of shards. Only operators
whose results IEEE 754 fixes are used, so the words are those of words.c.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Protocol

import numpy

from .words import BLOCK, Range, Words, list_gaps


class Kernel(Protocol):
    """The part of a sum that computes on the device. blocks is a slice of all blocks."""

    def begin(self, scales: Any, limit: float) -> None:
        """Sets the words to 0. scales has a float32 for each block."""

    def add(self, blocks: slice) -> None:
        """Adds those blocks of the gradient whose scaled magnitudes are below the limit."""

    def read_left(self, blocks: slice) -> tuple[Any, Any]:
        """Returns the numbers of the blocks that add has left, and BLOCK elements for each."""

    def send(self, runs: list[slice], to: Any) -> None:
        """Begins to copy words to their places in a vector of the worker's memory."""

    def receive(self) -> list[tuple[Any, Any]]:
        """Waits for send. Returns each run's largest magnitudes and totals, by block.

        The totals are exact with PyTorch, and at least right mod 2^32 otherwise.
        """


class DeviceSum:
    """The sum over the shards of one request. The host adds the blocks that need carries."""

    def __init__(self, kernel: Kernel, words: Words, room: Any) -> None:
        """room has as many int32 as there are words, which pass through it unless the sum is new."""
        self.kernel, self.words, self.fraction = kernel, words, words.sum.fraction
        self.scales = numpy.ldexp(1.0, self.fraction - words.exponents.astype(int))
        self.limit = 2.0**self.fraction - 0.5
        self.target = words.array if words.request["empty"] else room
        self.outgrown: list[tuple[Any, Any]] = []  # numbers and elements of blocks
        self.sent: list[Range] = []  # runs of blocks that were sent early, ascending
        self.unsent = [slice(0, len(self.scales))]  # the other blocks, in runs
        self.flying: list[slice] = []  # runs that were sent early, and not yet received
        self.complete: list[Range] = []  # all that send_early has got
        self.is_finite = True  # no block so far has NaN or infinity
        kernel.begin(self.scales.astype(numpy.float32), self.limit)

    def add_gradient(self) -> None:
        """Adds what has not been sent of a shard's gradient."""
        for blocks in self.unsent:
            self.kernel.add(blocks)
        self.receive_early()
        for blocks in self.unsent:
            self.keep_left(blocks)

    def keep_left(self, blocks: slice) -> None:
        numbers, elements = self.kernel.read_left(blocks)
        if not len(numbers):
            return
        largest = abs(elements).max(1)
        self.is_finite &= bool(numpy.isfinite(largest).all())
        limits = 2.0 ** (2 * self.fraction - 1) / self.scales[numbers]  # of exact.SplitOutlier
        unfit = [bad.argmax() for bad in (numpy.isnan(largest), largest >= limits) if bad.any()]
        for place in unfit:
            self.words.mark_unfit(elements[place].ctypes.data, int(numbers[place]) * BLOCK)
        if not unfit:
            self.outgrown.append((numbers, elements))

    def send_early(self, ranges: list[Range], tell: Callable[[list[Range]], None]) -> None:
        """Adds and sends the blocks of the last gradient that these ranges complete.

        Nothing waits for their words until the next call, which tells their ranges.
        """
        if arrived := self.flying:
            self.receive_early()
            borders = ((b.start * BLOCK, min(b.stop * BLOCK, self.words.size)) for b in arrived)
            tell([(lo, hi - lo) for lo, hi in borders])
        self.complete = sorted(self.complete + ranges)
        self.flying = self.list_ready()
        self.sent = sorted(self.sent + [(b.start, b.stop - b.start) for b in self.flying])
        self.unsent = self.list_other_blocks(self.sent)
        for blocks in self.flying:
            self.kernel.add(blocks)
        if self.flying:
            self.kernel.send(self.flying, self.target)

    def list_ready(self) -> list[slice]:
        """Returns the runs of complete blocks that should be sent now.

        This happens for every piece, so it works on ranges: a large model has millions of blocks.
        """
        size = self.words.sum.bucket // BLOCK
        incomplete: list[Range] = []  # runs of blocks
        waits = numpy.zeros(-(-len(self.scales) // size), bool)  # by bucket
        for at, n in list_gaps(self.complete, 0, self.words.size):
            first = at // BLOCK
            end = -(-(at + n) // BLOCK)
            incomplete.append((first, end - first))
            waits[first // size : -(-end // size)] = True
        runs = self.list_other_blocks(sorted(incomplete + self.sent))
        # Each run costs launches, so one that completes no bucket waits for its neighbours.
        return [b for b in runs if not waits[b.start // size : -(-b.stop // size)].all()]

    def list_other_blocks(self, runs: list[Range]) -> list[slice]:
        return [slice(at, at + n) for at, n in list_gaps(runs, 0, len(self.scales))]

    def receive_early(self) -> None:
        runs, self.flying = self.flying, []
        received = self.kernel.receive() if runs else []
        for blocks, (largest, totals) in zip(runs, received, strict=True):
            if not (largest * self.scales[blocks] < self.limit).all():
                self.keep_left(blocks)
            self.take_words(blocks, largest, totals)

    def finish(self) -> None:
        if self.unsent:
            self.kernel.send(self.unsent, self.target)
            for blocks, report in zip(self.unsent, self.kernel.receive(), strict=True):
                self.take_words(blocks, *report)

    def take_words(self, blocks: slice, largest: Any, totals: Any) -> None:
        """Completes the worker's words of blocks that have arrived."""
        words, places = self.words, slice(blocks.start * BLOCK, blocks.stop * BLOCK)
        if self.target is not words.array:
            words.array[places] += self.target[places]
        words.count_blocks(blocks.start, largest, totals)
        for numbers, elements in self.outgrown:
            inside = (blocks.start <= numbers) & (numbers < blocks.stop)
            rows, values = numbers[inside].astype(numpy.int64), elements[inside]
            whole = int((rows < words.size // BLOCK).sum())
            words.add_rows(values.ctypes.data, 0, BLOCK, rows.ctypes.data, whole)
            if whole < len(rows):  # the vector ends within its last block
                words.add(values[whole].ctypes.data, int(rows[whole]) * BLOCK, words.size % BLOCK)


def list_runs(flags: Any) -> list[slice]:
    """Returns the runs of True in a vector."""
    borders = numpy.flatnonzero(numpy.diff(flags, prepend=False, append=False))
    return [slice(lo, hi) for lo, hi in borders.reshape(-1, 2).tolist()]
