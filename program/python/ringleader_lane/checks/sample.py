"""Hashes of many examples, by which machines and runs find out that their data differs."""

from __future__ import annotations

import contextlib
import hashlib
import math
from typing import Any

import numpy

from ..core.fingerprint import add_selected, add_value
from ..core.seeds import seed_libraries
from ..data.dataset import IndexedData
from ..data.streams import Stream
from ..runtime.program import Program

FIRST, GROWTH = 64, 4  # hashes cover 64 examples, 256, 1024 and so on
MAX_EXAMPLES, MAX_BYTES = 1 << 16, 64 << 20
# Code may take long for an example, and the clock must not decide a sample. So only a small data
# set of such examples is read whole. A part of a larger one would miss a single change anyway.
MAX_COMPUTED, SOME_COMPUTED = 1 << 14, 1 << 12
SELECTED_BYTES = 1 << 20


class CountingDigest:
    """SHA-256 that counts its input."""

    def __init__(self) -> None:
        self.sha, self.size = hashlib.sha256(), 0

    def update(self, data: Any, /) -> None:
        self.sha.update(data)
        self.size += memoryview(data).nbytes


def sample_data(program: Program, batch: int, wanted: int) -> list[tuple[int, str]]:
    """Returns hashes of ever more examples, spread over the data set, with their numbers.

    It reads wanted examples, or, if that is 0, as many as the limits allow. The worker makes the
    sample of a stream.
    """
    if isinstance(program.data, Stream):
        return []
    size, digest = len(program.data), CountingDigest()
    stride = next(s for s in range(int(size * 0.618) + 1, 2 * size + 2) if math.gcd(s, size) == 1)
    hashes: list[tuple[int, str]] = []
    done, end = 0, min(FIRST, size)
    limit = min(wanted or choose_limit(program, program.data), size)
    while done < limit:
        # Examples of tensors are selected many batches at a time, once their size is known.
        is_selected = done and program.select_batch([0]) is not None
        span = (
            batch * max(1, SELECTED_BYTES * done // digest.size // batch) if is_selected else batch
        )
        for first in range(done, end, span):
            indices = [i * stride % size for i in range(first, min(first + span, end))]
            if (selected := program.select_batch(indices)) is not None:
                add_selected(digest, selected, batch)
                continue
            for at in range(0, len(indices), batch):
                seed_libraries(first + at)
                add_value(digest, read_batch(program, program.data, indices[at : at + batch]))
        hashes.append((end, digest.sha.hexdigest()[:12]))
        done, end = end, min(GROWTH * end, size)
        if not wanted and digest.size * end > MAX_BYTES * done:
            break
    return hashes


def choose_limit(program: Program, data: IndexedData) -> int:
    is_ready = type(data.data) in (list, tuple, numpy.ndarray)
    if is_ready or program.select_batch([0]) is not None:
        return MAX_EXAMPLES
    return MAX_COMPUTED if len(data) <= MAX_COMPUTED else SOME_COMPUTED


def read_batch(program: Program, data: IndexedData, indices: list[int]) -> Any:
    """Returns what collate makes of examples, since the hash knows no objects of the program.

    An error is left to the step that meets it, which may never come.
    """
    found = None
    with contextlib.suppress(Exception), contextlib.redirect_stdout(None):
        found = data.read_examples(indices)
        if program.functions.has("collate"):
            found = [found, program.collate(found)]
    return found
