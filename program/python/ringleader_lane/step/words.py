"""The words of a lane's sum, in the worker's memory. See training.Adder, and words.c."""

from __future__ import annotations

import ctypes
import functools
import hashlib
import mmap
import os
import pkgutil
import time
from collections.abc import Iterable
from typing import Any

import numpy

from ..core.channel import SharedFile
from ..core.messages import Unfit, WordsRequest

BLOCK = 256  # elements that share an exponent
MAX_EXPONENT = 96  # see exact.MaxExponent
ALIGNMENT = 16  # elements; fast kernels want tensors at multiples of 64 bytes
LARGE = 1 << 14  # elements from which on a tensor is worth a call of its own

ADD, STORE, DRAIN = range(3)  # see words.c
NO_ELEMENT = -1
FINISHED, LONGEST, STOPPED, HEADER = range(4)  # the int64 before the totals: see pyproc/progress.go

Range = tuple[int, int]  # the first element, and the number of elements


class OneByOne(Exception):
    """The words cannot be completed. The worker then asks for the gradient of each shard."""


def lay_out(sizes: dict[str, int]) -> dict[str, int]:
    """Returns the elements that each tensor takes in the gradient, which has whole blocks."""
    padded = {name: size + -size % ALIGNMENT for name, size in sizes.items()}
    total = sum(padded.values())  # 0 if the model has only tables
    padded[next(reversed(padded))] += -total % BLOCK if total else BLOCK
    return padded


def list_gaps(ranges: Iterable[Range], begin: int, end: int) -> list[Range]:
    """Returns what ascending ranges leave of the elements begin to end - 1."""
    gaps = []
    for at, n in (*ranges, (end, 0)):
        if at > begin:
            gaps.append((begin, at - begin))
        begin = at + n
    return gaps


class Sum(ctypes.Structure):
    """See words.c."""

    _fields_ = (
        *(
            (n, ctypes.c_void_p)
            for n in ("words", "exponents", "seen", "totals", "slots", "carries")
        ),
        *((n, ctypes.c_int64) for n in ("outgrown", "bucket", "nan", "overflow")),
        ("bytes", ctypes.c_int32),
        ("fraction", ctypes.c_int32),
        ("limit", ctypes.c_float),
        ("isa", ctypes.c_int32),
    )


@functools.cache
def load_library() -> ctypes.CDLL:
    """Returns the compiled words.c. Raises OSError if the build lacks it, or it cannot run here."""
    source = pkgutil.get_data(__name__, "words.c") or b""
    machine = os.uname().machine
    name = f"words-{machine}-{hashlib.sha256(source).hexdigest()[:16]}.so"
    try:
        code = pkgutil.get_data(__name__, name)
    except OSError:
        raise OSError(
            f"this binary has none for {machine}, as after go install; want a package of "
            "Ringleader, or a binary that make has built"
        ) from None
    # The file stays open: the loader would take another library with its number for this one.
    file = ctypes.CDLL(None).memfd_create(b"words.so", 1)  # MFD_CLOEXEC; not in every os module
    os.write(file, code or b"")
    library = ctypes.CDLL(f"/proc/self/fd/{file}")
    pointer, count = ctypes.c_void_p, ctypes.c_int64
    library.add_range.argtypes = (pointer, pointer, count, count, ctypes.c_int)
    library.add_rows.argtypes = (pointer, pointer, count, count, pointer, count)
    library.add_range.restype = library.add_rows.restype = None
    library.load_acquire.argtypes = (pointer, pointer, count)
    library.load_acquire.restype = None
    return library


def load_acquire(shared: Any) -> Any:
    """Returns a copy of int64 by which the worker announces data, which may then be read."""
    copy = numpy.empty_like(shared)
    load_library().load_acquire(copy.ctypes.data, shared.ctypes.data, len(shared))
    return copy


class Words:
    """Adds the gradients of a request's shards. An address is that of float32 without gaps."""

    def __init__(self) -> None:
        self.library, self.sum = load_library(), Sum()
        self.sum.isa, self.pointer = self.library.best_isa(), ctypes.addressof(self.sum)
        self.words_file, self.tally_file = SharedFile(), SharedFile()
        self.unwritten: dict[int, int] = {}  # ranges whose words are still those of an earlier sum

    def begin(self, request: WordsRequest, words: int, tally: int) -> None:
        """Takes the worker's files, and closes them."""
        self.request, self.began, s = request, time.monotonic_ns(), self.sum
        s.bytes, s.fraction, s.limit = request["bytes"], request["fraction"], request["limit"]
        s.bucket, s.nan, s.overflow = request["bucket"], NO_ELEMENT, NO_ELEMENT
        if self.words_file.take(words) | self.tally_file.take(tally):
            self.map_memory()
        if s.outgrown:
            self.slots[:] = s.outgrown = 0

    def map_memory(self) -> None:
        self.array = numpy.frombuffer(self.words_file.memory, f"i{self.sum.bytes}")
        self.size = len(self.array)
        blocks, buckets = -(-self.size // BLOCK), -(-self.size // self.sum.bucket)
        numbers = numpy.frombuffer(self.tally_file.memory, numpy.int64, HEADER + buckets)
        self.header, self.totals = numbers[:HEADER].data, numbers[HEADER:]
        rest = numpy.frombuffer(self.tally_file.memory, numpy.int8, 2 * blocks, numbers.nbytes)
        self.exponents, self.seen = rest[:blocks], rest[blocks:]
        self.slots = numpy.zeros(blocks, numpy.int32)
        room = mmap.mmap(-1, 4 * BLOCK * blocks, mmap.MAP_PRIVATE)  # costs only where it is written
        self.carries = numpy.frombuffer(room, numpy.int32).reshape(blocks, BLOCK)
        self.sum.words, self.sum.outgrown = self.array.ctypes.data, 0
        for name in ("exponents", "seen", "totals", "slots", "carries"):
            setattr(self.sum, name, getattr(self, name).ctypes.data)

    def clear(self, large: list[Range]) -> None:
        """Begins an empty sum, if the request says so. The first add overwrites a large range."""
        self.unwritten = {}
        if self.request["empty"]:
            self.unwritten.update(large)
            for at, n in list_gaps(large, 0, self.size):
                self.array[at : at + n] = 0

    def add(self, address: int, at: int, n: int) -> None:
        mode = STORE if self.unwritten.pop(at, None) else ADD
        self.library.add_range(self.pointer, address, at, n, mode)

    def add_rows(self, address: int, at: int, width: int, rows: int, count: int) -> None:
        """Adds rows of the matrix that begins with the element at. rows is the address of int64."""
        self.array[at : at + self.unwritten.pop(at, 0)] = 0
        self.library.add_rows(self.pointer, address, at, width, rows, count)

    def mark_unfit(self, address: int, at: int) -> None:
        """Records the elements that keep a block from being added. No word changes."""
        self.library.add_range(self.pointer, address, at, min(BLOCK, self.size - at), ADD)

    def drain(self, address: int, ranges: Iterable[Range]) -> None:
        """Adds ranges of a whole gradient, and sets them to 0 there."""
        for at, n in ranges:
            self.library.add_range(self.pointer, address + 4 * at, at, n, DRAIN)

    def complete(self, firsts: Iterable[int]) -> None:
        """Says that nothing more is added to the tensors that begin with these elements."""
        for at in firsts:
            if n := self.unwritten.pop(at, 0):
                self.array[at : at + n] = 0

    def finish_shard(self) -> Unfit:
        """Tells the worker that a shard has ended. Returns its elements that were not added."""
        now, s = time.monotonic_ns(), self.sum
        self.header[LONGEST], self.began = max(self.header[LONGEST], now - self.began), now
        self.header[FINISHED] += 1
        unfit: Unfit = {"nan": s.nan, "overflow": s.overflow}
        s.nan = s.overflow = NO_ELEMENT
        return unfit

    def is_stopped(self) -> bool:
        """Tells whether the worker has given up the step."""
        return bool(self.header[STOPPED])

    def list_carries(self) -> list[Any]:
        """Returns the bytes of the outgrown blocks' numbers, and of BLOCK carries for each."""
        if not self.sum.outgrown:
            return [b"", b""]
        blocks = numpy.flatnonzero(self.slots).astype(numpy.int32)
        return [blocks.tobytes(), self.carries[self.slots[blocks] - 1].tobytes()]
