"""The numbers in what the program's evaluate returns."""

from __future__ import annotations

import contextlib
import struct
from collections.abc import Iterator, Mapping
from typing import Any

from .errors import Refused, list_some
from .functions import read_number

MAX_PARTS = 100  # of a list whose elements become metrics
MAX_DEPTH = 4


def read_metrics(answer: Any) -> dict[str, float]:
    """Returns numbers by name. Those of lists and inner dicts come last, as "recall/3".

    So a report of a metrics library keeps its first plain number as the score. Other values, such
    as a text or a confusion matrix, are left out, and the log says so.
    """
    if answer is None:  # evaluate may only write files
        return {}
    if not isinstance(answer, Mapping):
        return {"score": read_number(answer, "score", "evaluate")}
    found = [entry for name, value in answer.items() for entry in flatten(str(name), value, 0)]
    found.sort(key=lambda entry: entry[0] > 0)
    metrics: dict[str, float] = {}
    for _, name, value in found:
        with contextlib.suppress(Refused):
            metrics.setdefault(name, read_number(value, name, "evaluate"))
    left = [(name, value) for _, name, value in found if name not in metrics]
    if left and not metrics:
        read_number(left[0][1], left[0][0], "evaluate")  # raises
    if left:
        names = list_some([name for name, _ in left])
        print(f"evaluate returned {names}; only numbers and lists of up to {MAX_PARTS} are kept")
    return metrics


def unpack_metrics(bits: dict[str, int] | None) -> dict[str, float] | None:
    """Undoes packMetrics of the worker."""
    if bits is None:
        return None
    return {name: struct.unpack("<d", struct.pack("<Q", x))[0] for name, x in bits.items()}


def flatten(name: str, value: Any, depth: int) -> Iterator[tuple[int, str, Any]]:
    """Yields depth, name and value of the leaves."""
    is_vector = getattr(value, "ndim", 0) == 1 and len(value) > 1
    has_parts = is_vector or isinstance(value, (Mapping, list, tuple))
    if not has_parts or len(value) > MAX_PARTS or depth == MAX_DEPTH:
        yield depth, name, value
        return
    for key, part in value.items() if isinstance(value, Mapping) else enumerate(value):
        yield from flatten(f"{name}/{key}", part, depth + 1)


def float_bits(value: float) -> int:
    """Returns the bits of a float64. JSON has no NaN."""
    bits: int = struct.unpack("<Q", struct.pack("<d", value))[0]
    return bits
