"""The gradient of a NumPy or JAX program, and its sum on a GPU."""

from __future__ import annotations

import itertools
import math
import sys
from collections.abc import Iterator
from typing import Any

import numpy

from ..core.memory import KEYS, hash_memory
from ..step.devicesum import Format, Kernel, Report, list_powers
from ..step.gradient import Gradient
from ..step.words import BLOCK, LARGE, MAX_EXPONENT, Range


class ArrayGradient(Gradient):
    """Is also the Kernel of its sum on a GPU. A gradient comes whole, so blocks are always all."""

    WIDTHS = (4,)  # JAX has no int64 unless the program turns it on

    def __init__(self, on_gpu: bool) -> None:
        super().__init__(on_host=not on_gpu)
        self.ranges: dict[str, Range] = {}  # of the parameters in the vector
        self.vector: Any = None  # on a GPU

    def arrange(self, shapes: dict[str, list[int]], sizes: dict[str, int]) -> None:
        """Places the parameters one behind the other. sizes include their padding."""
        starts = itertools.accumulate(sizes.values(), initial=0)
        self.ranges = {n: (at, math.prod(shapes[n])) for n, at in zip(sizes, starts, strict=False)}

    @property
    def xp(self) -> Any:
        """Is the library that computes on the device."""
        return sys.modules["jax"].numpy if not self.on_host and "jax" in sys.modules else numpy

    def compile(self, function: Any) -> Any:
        return function if self.xp is numpy else sys.modules["jax"].jit(function, static_argnums=0)

    def list_large(self) -> list[Range]:
        return [(at, n) for at, n in self.ranges.values() if n >= LARGE]

    def take_arrays(self, arrays: dict[str, Any]) -> None:
        """Takes the gradient of each parameter, in their order."""
        if not self.on_host:
            xp, starts = self.xp, [at for at, _ in self.ranges.values()]
            ends = [*starts[1:], len(self.floats)]
            flat = (xp.asarray(x, "float32").reshape(-1) for x in arrays.values())
            parts = zip(flat, starts, ends, strict=True)
            self.vector = xp.concatenate([xp.pad(x, (0, hi - lo - len(x))) for x, lo, hi in parts])
            return
        for name, given in arrays.items():
            (at, n), value = self.ranges[name], numpy.asarray(given)
            is_direct = self.words is not None and n >= LARGE
            if not (is_direct and value.dtype == numpy.float32 and is_flat(value)):
                total = numpy.zeros(n, numpy.float32) if is_direct else self.floats[at : at + n]
                total = total.reshape(value.shape)
                value = numpy.add(total, value, out=total, casting="same_kind")
            if is_direct and self.words:
                self.words.add(value.ctypes.data, at, n)

    def hash_array(self, array: Any) -> int:
        if self.xp is numpy:
            return hash_memory(numpy.ascontiguousarray(array).reshape(-1).view(numpy.uint8))
        return int(self.compile(hash_words)(self.xp, array))

    def hash_vector(self) -> int:
        return self.hash_array(self.floats if self.on_host else self.vector)

    def store(self) -> None:
        self.floats[:] = self.vector

    def open_kernel(self, width: int) -> Kernel:
        return self

    def begin(self, form: Format) -> None:
        scales = list_powers(form.fraction)[form.exponents].astype(numpy.float32)
        self.scales, self.limit = self.xp.asarray(scales), numpy.float32(form.limit)
        self.bucket = form.bucket

    def add(self, blocks: slice, is_first: bool) -> None:
        if is_first:
            self.sums = self.xp.zeros((len(self.scales), BLOCK), "int32")
            self.peak = self.xp.zeros(len(self.scales), "int32")
        with numpy.errstate(all="ignore"):
            self.sums, largest, self.fits = self.compile(add_blocks)(
                self.xp, self.sums, self.vector, self.scales, self.limit
            )
        self.peak = self.xp.maximum(self.peak, largest)

    def read_left(self, blocks: slice) -> Iterator[tuple[Any, Any]]:
        numbers = numpy.flatnonzero(~numpy.asarray(self.fits))
        if len(numbers):
            # JAX would compile a selection for each number of blocks.
            padded = numpy.resize(numbers, 1 << (len(numbers) - 1).bit_length())
            yield numbers, numpy.asarray(self.vector.reshape(-1, BLOCK)[padded])[: len(numbers)]

    def send(self, runs: list[slice], to: Any) -> None:
        to[:] = numpy.asarray(self.sums).reshape(-1)

    def receive(self) -> Report:
        by_block = numpy.asarray(self.sums.sum(axis=1, dtype="int32"))
        totals = numpy.add.reduceat(by_block, range(0, len(by_block), self.bucket), dtype="int64")
        seen = numpy.minimum((numpy.asarray(self.peak) >> 23) - 126, MAX_EXPONENT)
        return Report(totals, seen.astype(numpy.int8), not numpy.asarray(self.fits).all())


def is_flat(array: Any) -> bool:
    return bool(array.flags.c_contiguous and array.flags.aligned)


def add_blocks(xp: Any, words: Any, vector: Any, scales: Any, limit: Any) -> tuple[Any, Any, Any]:
    """Returns the new words, the bits of each block's largest magnitude, and which blocks fit."""
    blocks = vector.reshape(-1, BLOCK)
    largest = (blocks.view("int32") & 0x7FFFFFFF).max(axis=1)
    fits = largest.view("float32") * scales < limit
    scaled = xp.where(fits[:, None], blocks * scales[:, None], 0)
    return words + xp.round(scaled).astype("int32"), largest, fits


def hash_words(xp: Any, array: Any) -> Any:
    """Returns the sum of the words of a float32 array, each times an odd number, mod 2^32."""
    words = array.reshape(-1).view("uint32")
    odd = (2 * xp.arange(len(words), dtype="uint32") + 1) * KEYS[0].astype("uint32")
    return ((words ^ (words >> 16)) * odd).sum(dtype="uint32")
