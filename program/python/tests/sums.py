"""A worker's side of a sum of words, and the same sum in exact arithmetic."""

from __future__ import annotations

import mmap
import os
import tempfile
from typing import Any

import numpy

from ringleader_lane.core.messages import WordsRequest
from ringleader_lane.step.words import BLOCK, HEADER

BUCKET = 8 * BLOCK
FRACTIONS = {2: 13, 3: 21, 4: 29, 8: 48}  # by the bytes of a word, for up to four shards


class Memory:
    """A file that the worker shares."""

    def __init__(self, size: int) -> None:
        self.file = tempfile.TemporaryFile()  # noqa: SIM115
        self.file.truncate(size)
        self.bytes = mmap.mmap(self.file.fileno(), size)

    def send(self) -> int:
        return os.dup(self.file.fileno())

    def view(self, dtype: Any, count: int = -1, offset: int = 0) -> Any:
        return numpy.frombuffer(self.bytes, dtype, count, offset)


class WorkerSum:
    def __init__(self, size: int, word_bytes: int, exponents: Any) -> None:
        self.fraction = FRACTIONS[word_bytes]
        word_bytes += word_bytes % 2  # the words of exact24 take 4 bytes in memory
        blocks, buckets = -(-size // BLOCK), -(-size // BUCKET)
        self.files = Memory(size * word_bytes), Memory(8 * (HEADER + buckets) + 2 * blocks)
        self.words, tally = self.files[0].view(f"i{word_bytes}"), self.files[1]
        self.header = tally.view("i8", HEADER)
        self.totals = tally.view("i8", buckets, 8 * HEADER)
        self.exponents, self.seen = tally.view("i1", -1, 8 * (HEADER + buckets)).reshape(2, -1)
        self.exponents[:] = exponents
        self.request: WordsRequest = {
            "bytes": word_bytes,
            "fraction": self.fraction,
            "limit": 2.0**13,
            "bucket": BUCKET,
            "empty": True,
            "stays": False,
        }
        self.begin_pass()

    def begin_pass(self) -> None:
        self.words[:], self.totals[:], self.seen[:] = 77, 0, -96  # an earlier sum is left

    def send(self) -> tuple[int, int]:
        return self.files[0].send(), self.files[1].send()

    def check(self, shards: Any, carries: list[Any]) -> None:
        """Compares with the sum of these gradients. float64 has each scaled element exactly."""
        shards, is_fixed = numpy.asarray(shards, numpy.float64), self.words.itemsize == 8
        exponents = 0 if is_fixed else self.exponents.repeat(BLOCK)[: len(self.words)].astype(int)
        scaled = numpy.rint(numpy.ldexp(shards, self.fraction - exponents)).astype(numpy.int64)
        unit = 1 << self.fraction
        high = numpy.where((abs(scaled) < unit) | is_fixed, 0, (scaled + unit // 2) // unit)
        numpy.testing.assert_array_equal(self.words, (scaled - high * unit).sum(0))
        got = numpy.zeros((len(self.seen), BLOCK), numpy.int64)
        blocks, values = (numpy.frombuffer(part, numpy.int32) for part in carries)
        got[blocks] = values.reshape(-1, BLOCK)
        numpy.testing.assert_array_equal(got.reshape(-1)[: len(self.words)], high.sum(0))
        starts = numpy.arange(0, len(self.words), BUCKET)
        totals = numpy.add.reduceat(self.words, starts, dtype=numpy.int64) - self.totals
        assert not (totals if is_fixed else totals % 2**32).any()
        if not is_fixed:
            starts = numpy.arange(0, len(self.words), BLOCK)
            largest = numpy.maximum.reduceat(abs(shards).max(0), starts)
            seen = numpy.where(largest > 0, numpy.frexp(largest)[1], -96).clip(-96, 96)
            numpy.testing.assert_array_equal(self.seen, seen)
