"""Fast hashes of memory, and protection against writes."""

from __future__ import annotations

import ctypes
import mmap
import zlib
from typing import Any

import numpy

from .largepages import map_aligned

ROW = 1024  # words of 64 bits
KEYS = numpy.random.PCG64(1).random_raw(ROW) | numpy.uint64(1)


def hash_memory(memory: Any) -> int:
    """Returns 32 bits that tell whether bytes have changed, five times as fast as CRC32.

    Each row is multiplied by odd numbers mod 2^64, so a change of one word changes its product.
    """
    if len(memory) < 8 * ROW:
        return zlib.crc32(memory)
    rows = numpy.frombuffer(memory, numpy.uint64, len(memory) // (8 * ROW) * ROW).reshape(-1, ROW)
    return zlib.crc32(memory[rows.nbytes :], zlib.crc32(numpy.einsum("ij,j->i", rows, KEYS)))


def view_memory(address: int, size: int) -> memoryview:
    """Returns bytes of this process, which the caller keeps alive."""
    return memoryview((ctypes.c_ubyte * size).from_address(address)).cast("B")


def protect_memory(address: int, size: int) -> list[memoryview]:
    """Makes a write to the whole pages of a range end the process. Returns the rest."""
    first = -address % mmap.PAGESIZE
    inner = (size - first) // mmap.PAGESIZE * mmap.PAGESIZE
    protect, memory = ctypes.CDLL(None).mprotect, view_memory(address, size)
    if inner <= 0 or protect(
        ctypes.c_void_p(address + first), ctypes.c_size_t(inner), mmap.PROT_READ
    ):
        return [memory]
    return [memory[:first], memory[first + inner :]]


def map_parameters(file: int, hash_instead_of_mprotect: bool) -> mmap.mmap:
    """Maps parameters that another process writes, and closes the file.

    A write ends this process. With hash_instead_of_mprotect, it goes to a private page.
    """
    with open(file, "rb"):
        return map_aligned(file, mmap.ACCESS_COPY if hash_instead_of_mprotect else mmap.ACCESS_READ)


def drop_writes(memory: mmap.mmap) -> None:
    """Makes the private pages of map_parameters show the parameters again."""
    memory.madvise(mmap.MADV_DONTNEED)


def release_memory() -> None:
    """Makes the C library give freed memory back to the kernel."""
    if trim := getattr(ctypes.CDLL(None), "malloc_trim", None):  # not in every C library
        trim(0)
