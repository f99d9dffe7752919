"""Keeps the garbage collector from scanning what large libraries create on import.

Those objects stay alive, but Python would scan them once in each generation.
"""

from __future__ import annotations

import gc
from collections.abc import Iterator
from contextlib import contextmanager

MANY_OBJECTS = 10_000  # fewer take only milliseconds to scan
FROZEN_BY_PYTHON = gc.get_freeze_count()


def promote_objects() -> None:
    """Moves all objects to the oldest generation without a scan, unless that would thaw some."""
    if gc.get_freeze_count() <= FROZEN_BY_PYTHON:
        gc.freeze()
        gc.unfreeze()


@contextmanager
def pause_collection() -> Iterator[None]:
    """Collects nothing during a block. If it creates many objects, they count as old afterwards."""
    if not gc.isenabled():
        yield
        return
    gc.disable()
    try:
        yield
    finally:
        if gc.get_count()[0] > MANY_OBJECTS:
            promote_objects()
        gc.enable()
