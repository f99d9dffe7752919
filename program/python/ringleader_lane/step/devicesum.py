"""Sums gradients on a GPU, as words of 32 or 64 bits: see the Go package exact for the formulas.

A step then copies one vector of words to the host, whatever its number of shards, and a worker that
trains alone copies none. Only operators whose results IEEE 754 fixes are used, so the words are
those of words.c.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Any, NamedTuple, Protocol

import numpy

from .words import BLOCK, Range, Words, list_gaps

FIXED_FRACTION = 48  # see exact.FractionBits


class Format(NamedTuple):
    """An element x of a block with the exponent e is the word round(x * 2^(fraction - e))."""

    exponents: Any  # an int8 for each block
    fraction: int
    limit: float  # that the magnitude of a word must not reach before it is rounded
    bucket: int  # blocks


class Report(NamedTuple):
    """What a device knows of its words. It is valid for the blocks that have been sent."""

    totals: Any  # by bucket; exact with PyTorch, and at least right mod 2^32 otherwise
    seen: Any  # by block: the exponent of the largest magnitude so far
    has_left: bool  # the last add has left some block of the last send


class Kernel(Protocol):
    """The part of a sum that computes on the device. blocks is a slice of all blocks."""

    def begin(self, form: Format) -> None: ...

    def add(self, blocks: slice, is_first: bool) -> None:
        """Adds those blocks of the gradient that are below the limit. is_first: it adds to 0."""

    def read_left(self, blocks: slice) -> Iterator[tuple[Any, Any]]:
        """Yields numbers of the blocks that add has left, and BLOCK elements for each."""

    def send(self, runs: list[slice], to: Any) -> None:
        """Begins to copy words to their places in a vector of the worker's memory, if given."""

    def receive(self) -> Report:
        """Waits for send."""


def list_powers(fraction: int) -> Any:
    """Returns 2^(fraction - e) for each exponent e, at the index of its byte."""
    return numpy.ldexp(1.0, fraction - numpy.arange(256).astype(numpy.int8).astype(int))


class DeviceSum:
    """The sum over the shards of one request. The host converts the blocks that need carries."""

    def __init__(self, kernel: Kernel, words: Words, room: Any) -> None:
        """room has 4 bytes for each word. The words pass through it unless the sum is new."""
        self.kernel, self.words, self.stays = kernel, words, words.request["stays"]
        self.blocks, s = len(words.exponents), words.sum
        form = Format(words.exponents, s.fraction, 2.0**s.fraction - 0.5, s.bucket // BLOCK)
        if s.bytes == 8:
            zeros, limit = numpy.zeros(self.blocks, numpy.int8), s.limit * 2.0**FIXED_FRACTION
            form = Format(zeros, FIXED_FRACTION, limit, form.bucket)
        self.target: Any = None if self.stays else words.array
        if not words.request["empty"]:
            self.target = room.view("int32") if s.bytes == 4 else numpy.empty_like(words.array)
        self.counted = numpy.zeros_like(words.totals)  # the device's part of those totals
        self.outgrown: list[tuple[Any, Any]] = []  # numbers and elements of blocks
        self.converted: list[tuple[Any, Any]] = []  # their numbers and words, if the sum stays
        self.sent: list[Range] = []  # runs of blocks that were sent early, ascending
        self.unsent = [slice(0, self.blocks)]  # the other blocks, in runs
        self.flying: list[slice] = []  # runs that were sent early, and not yet received
        self.complete: list[Range] = []  # all that send_early has got
        self.is_first = True  # no shard has ended
        self.is_finite = True  # no block so far has NaN or infinity
        kernel.begin(form)

    def add_gradient(self) -> None:
        """Adds what has not been sent of a shard's gradient."""
        for blocks in self.unsent:
            self.kernel.add(blocks, self.is_first)
        self.is_first = False
        self.receive_early()
        for blocks in self.unsent:
            self.keep_left(blocks)

    def keep_left(self, blocks: slice) -> None:
        for numbers, elements in self.kernel.read_left(blocks):
            self.keep_blocks(numbers, elements)

    def keep_blocks(self, numbers: Any, elements: Any) -> None:
        largest, s = numpy.maximum(elements.max(1), -elements.min(1)), self.words.sum
        self.is_finite &= bool(numpy.isfinite(largest).all())
        limits = s.limit
        if s.bytes == 4:  # those of exact.SplitOutlier
            limits = numpy.ldexp(0.5, s.fraction + self.words.exponents[numbers].astype(int))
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
            self.kernel.add(blocks, self.is_first)
        if self.flying:
            self.kernel.send(self.flying, self.target)

    def list_ready(self) -> list[slice]:
        """Returns the runs of complete blocks that should be sent now.

        This happens for every piece, so it works on ranges: a large model has millions of blocks.
        """
        size = self.words.sum.bucket // BLOCK
        incomplete: list[Range] = []  # runs of blocks
        waits = numpy.zeros(-(-self.blocks // size), bool)  # by bucket
        for at, n in list_gaps(self.complete, 0, self.words.size):
            first = at // BLOCK
            end = -(-(at + n) // BLOCK)
            incomplete.append((first, end - first))
            waits[first // size : -(-end // size)] = True
        runs = self.list_other_blocks(sorted(incomplete + self.sent))
        # Each run costs launches, so one that completes no bucket waits for its neighbours.
        return [b for b in runs if not waits[b.start // size : -(-b.stop // size)].all()]

    def list_other_blocks(self, runs: list[Range]) -> list[slice]:
        return [slice(at, at + n) for at, n in list_gaps(runs, 0, self.blocks)]

    def receive_early(self) -> None:
        if runs := self.flying:
            self.flying, report = [], self.kernel.receive()
            for blocks in runs if report.has_left else ():
                self.keep_left(blocks)
            self.take_words(runs, report)

    def finish(self) -> None:
        if self.unsent:
            self.kernel.send(self.unsent, self.target)
            self.take_words(self.unsent, self.kernel.receive())

    def take_words(self, runs: list[slice], report: Report) -> None:
        """Completes the worker's words of blocks that have arrived."""
        words = self.words
        words.totals += report.totals - self.counted
        self.counted[:] = report.totals
        for blocks in runs:
            if words.sum.bytes == 4:
                numpy.maximum(words.seen[blocks], report.seen[blocks], out=words.seen[blocks])
            if not words.request["empty"]:
                places = slice(blocks.start * BLOCK, blocks.stop * BLOCK)
                words.array[places] += self.target[places]
            for numbers, elements in self.outgrown:
                inside = (blocks.start <= numbers) & (numbers < blocks.stop)
                self.add_outgrown(numbers[inside].astype(numpy.int64), elements[inside])

    def add_outgrown(self, numbers: Any, elements: Any) -> None:
        """Converts blocks in the worker's words, which are only room to work in if the sum stays."""
        words, whole = self.words, int((numbers < self.words.size // BLOCK).sum())
        rows = words.array[: words.size // BLOCK * BLOCK].reshape(-1, BLOCK)
        rest = words.array[rows.size :]  # if the vector ends within its last block
        if self.stays:
            rows[numbers[:whole]] = rest[:] = 0
        words.add_rows(elements.ctypes.data, 0, BLOCK, numbers.ctypes.data, whole)
        if whole < len(numbers):
            words.add(elements[whole].ctypes.data, rows.size, len(rest))
        if self.stays:
            converted = numpy.zeros(elements.shape, rows.dtype)
            converted[:whole], converted[whole:, : len(rest)] = rows[numbers[:whole]], rest
            self.converted.append((numbers, converted))


def list_runs(flags: Any) -> list[slice]:
    """Returns the runs of True in a vector."""
    borders = numpy.flatnonzero(numpy.diff(flags, prepend=False, append=False))
    return [slice(lo, hi) for lo, hi in borders.reshape(-1, 2).tolist()]
