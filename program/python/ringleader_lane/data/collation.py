"""Names the example that keeps collate from making a batch."""

from __future__ import annotations

import collections
from collections.abc import Callable, Mapping
from typing import Any

from ..core.errors import ExampleError, Refused, lacks_memory, list_some
from .columns import Columns, is_arrow
from .dataset import Examples

Collate = Callable[[Any], Any]

MAX_DEPTH, MAX_FIELDS, MAX_TEXT = 4, 32, 200  # of the description of an example
MAX_NAMED = 9  # one more than list_some shows


def collate_examples(collate: Collate, examples: Examples) -> Any:
    """Returns the batch. An error names the examples."""
    values = [] if isinstance(examples.values, Columns) else list(examples.values)  # it may sort
    try:
        return collate(examples.values)
    except Refused:
        raise
    except Exception as error:
        if lacks_memory(error):
            raise
        which = name_failing(collate, values, examples.name) or name_outlier(values, examples.name)
        which = which or name_all(examples)
        if any(map(is_arrow, values)):
            which += "; if a table's rows are the examples, want a stream with what.program.columns"
        raise ExampleError(which, error, "collating") from error


def name_outlier(values: list[Any], name: Callable[[int], str]) -> str:
    """Names the first example that lacks the form which most of them have, or returns ""."""
    forms = [describe_form(value) for value in values]
    for usual, count in collections.Counter(forms).most_common(1):
        for at, form in enumerate(forms):
            if form != usual and 2 * count > len(forms):
                return (
                    f"{name(at)}, which is {form[:MAX_TEXT]}; "
                    f"most of its batch are {usual[:MAX_TEXT]}"
                )
    return ""


def name_failing(collate: Collate, values: list[Any], name: Callable[[int], str]) -> str:
    """Names the only example that fails alone. Several may fail because collate has changed them."""
    failing = []
    for at, value in enumerate(values):
        try:
            collate([value])
        except Exception:
            failing.append(at)
    return name(failing[0]) if len(failing) == 1 else ""


def name_all(examples: Examples) -> str:
    return list_some([examples.name(at) for at in range(min(len(examples.values), MAX_NAMED))])


def describe_form(value: Any, depth: int = 0) -> str:
    """Returns the types and shapes in an example."""
    kind = type(value).__name__
    if isinstance(shape := getattr(value, "shape", None), tuple):
        return f"{getattr(value, 'dtype', kind)} {list(shape)}"
    if not isinstance(value, (Mapping, tuple, list)):
        return kind
    if isinstance(value, list) or depth == MAX_DEPTH or len(value) > MAX_FIELDS:
        return f"{kind} of {len(value)}"
    if isinstance(value, tuple):
        return f"({', '.join(describe_form(part, depth + 1) for part in value)})"
    fields = sorted(f"{key!r}: {describe_form(part, depth + 1)}" for key, part in value.items())
    return f"{{{', '.join(fields)}}}"
