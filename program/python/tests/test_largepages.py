"""Mappings of the worker's memory begin at large pages, wherever the gaps of the process are."""

from __future__ import annotations

import mmap
import random

import numpy
import pytest

from ringleader_lane.core.copies import create_memory_file
from ringleader_lane.core.largepages import LARGE_PAGE, map_aligned


def count_mappings() -> int:
    with open("/proc/self/maps", encoding="utf-8") as maps:
        return sum("ringleader-pages" in line for line in maps)


@pytest.mark.parametrize("access", [mmap.ACCESS_READ, mmap.ACCESS_WRITE, mmap.ACCESS_COPY])
def test_mappings_are_aligned(access: int) -> None:
    generator = random.Random(access)
    neighbours = []
    for _ in range(20):
        neighbours.append(mmap.mmap(-1, generator.randrange(1, 3 * LARGE_PAGE)))
        size = generator.randrange(LARGE_PAGE, 5 * LARGE_PAGE)
        with open(create_memory_file("pages"), "rb+", buffering=0) as file:
            file.seek(size - 1)
            file.write(b"\7")
            with map_aligned(file.fileno(), access) as memory:
                assert numpy.frombuffer(memory, "uint8").ctypes.data % LARGE_PAGE == 0
                assert (len(memory), memory[-1], count_mappings()) == (size, 7, 1)
