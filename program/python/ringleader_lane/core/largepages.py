"""Maps the worker's memory so that this process gets its large pages too."""

from __future__ import annotations

import contextlib
import ctypes
import mmap
import os

LARGE_PAGE = 2 << 20
MAX_GAPS = 16  # that map_aligned tries
PROT_NONE, MAP_FAILED = 0, -1

libc = ctypes.CDLL(None)
libc.mmap.restype = ctypes.c_ssize_t
libc.mmap.argtypes = [ctypes.c_ssize_t] * 6
libc.munmap.argtypes = [ctypes.c_ssize_t] * 2


def map_aligned(file: int, access: int) -> mmap.mmap:
    """Maps a whole file, at a multiple of LARGE_PAGE if it can. Elsewhere Linux uses small pages.

    Python cannot choose an address, but Linux takes the top of the highest gap that is large
    enough. So a trial mapping finds that gap, and its top stays mapped to push the next one down.
    """
    size = os.fstat(file).st_size
    size += -size % mmap.PAGESIZE
    with contextlib.ExitStack() as fillers:
        for _ in range(MAX_GAPS if size >= LARGE_PAGE else 0):
            start = libc.mmap(0, size, PROT_NONE, mmap.MAP_SHARED, file, 0)
            if start == MAP_FAILED:
                break
            excess = start % LARGE_PAGE
            libc.munmap(start, size - excess)
            if excess == 0:
                break
            fillers.callback(libc.munmap, start + size - excess, excess)
        return mmap.mmap(file, 0, access=access)
