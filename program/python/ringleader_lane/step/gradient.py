"""The way of a shard's gradient to the worker, whatever its library and device."""

from __future__ import annotations

import abc
import mmap
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any

import numpy

from ..core.channel import SharedFile
from .devicesum import DeviceSum, Kernel
from .words import Range, Words, list_gaps


class Gradient(abc.ABC):
    """Hands over a vector with the gradient of each shard: as floats, or added to words.

    Floats go to the worker's vector, which the worker has set to 0. For words, that vector is
    only room to work in, and a large tensor on the host need not pass through it.
    """

    WIDTHS: tuple[int, ...]  # the bytes of the words that the library can sum on a GPU

    def __init__(self, on_host: bool) -> None:
        self.on_host, self.file = on_host, SharedFile()
        self.floats: Any = numpy.empty(0, numpy.float32)  # the worker's vector
        self.words: Words | None = None  # None: the worker takes floats
        self.device_sum: DeviceSum | None = None
        # gets ranges of the words that are complete; set only in the last shard
        self.tell_complete: Callable[[list[Range]], None] | None = None
        self.large: list[Range] = []  # the tensors that do not pass through the vector
        self.small: list[Range] = []  # the rest of the vector
        self.added: list[Range] = []  # of the vector, to the words, before the shard has ended

    def map_file(self, file: int) -> None:
        """Takes the worker's vector, unless it has that already, and closes the file."""
        if self.file.take(file):
            self.take_memory(self.file.memory)

    def take_memory(self, memory: mmap.mmap) -> None:
        self.floats = numpy.frombuffer(memory, numpy.float32)
        self.address: int = self.floats.ctypes.data

    @contextmanager
    def add_to(self, words: Words) -> Iterator[None]:
        """Surrounds the shards whose gradients are added to words."""
        self.words, self.added = words, []
        try:
            if not self.on_host and words.sum.bytes in self.WIDTHS:
                self.device_sum = DeviceSum(self.open_kernel(words.sum.bytes), words, self.floats)
                words.unwritten.clear()  # the device overwrites them
            else:
                self.large = self.list_large() if self.on_host else []
                self.small = list_gaps(self.large, 0, words.size)
                for at, n in self.small if self.on_host else ():
                    self.floats[at : at + n] = 0
                words.clear(self.large)
            yield
            if self.device_sum:
                self.device_sum.finish()
            words.complete(list(words.unwritten))
        finally:
            self.words = self.device_sum = self.tell_complete = None

    def hand_over(self) -> bool:
        """Ends a shard. Returns False if a GPU has computed NaN or infinity."""
        if self.device_sum:
            self.device_sum.add_gradient()
            return self.device_sum.is_finite
        if not self.on_host:
            self.store()
        is_finite = self.on_host or bool(numpy.isfinite(numpy.einsum("i->", self.floats)))
        if self.words:
            self.drain()
        return is_finite

    def complete(self, tensors: list[Range]) -> None:
        """Completes the words of some tensors, during the last backward pass on the host.

        Their floats stay until the shard ends, since the program may read them.
        """
        assert self.words is not None
        large = dict(self.large)
        for at, n in tensors:
            if at not in large:
                self.words.add(self.address + 4 * at, at, n)
                self.added.append((at, n))
        self.words.complete(at for at, _ in tensors)

    def drain(self) -> None:
        """Adds the rest of the vector. Zeros write no word, so those that travel stay intact."""
        assert self.words is not None
        for at, n in self.added:
            self.floats[at : at + n] = 0
        self.words.drain(self.address, self.small)

    @abc.abstractmethod
    def list_large(self) -> list[Range]:
        """Returns the tensors that the coming shards add to the words themselves, ascending."""

    @abc.abstractmethod
    def open_kernel(self, width: int) -> Kernel:
        """Returns what sums words of this many bytes on the GPU."""

    @abc.abstractmethod
    def store(self) -> None:
        """Copies the device's vector to the worker's."""
