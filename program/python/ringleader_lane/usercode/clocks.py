"""Marks the numbers that hooks derive from a clock, so that they stay out of the state."""

from __future__ import annotations

import contextlib
import functools
import time
from collections.abc import Callable, Iterator
from typing import Any

CLOCKS = ("time", "perf_counter", "monotonic", "process_time")
OPERATORS = ("add", "sub", "mul", "truediv", "floordiv", "mod", "pow")
PLAIN = {name: getattr(time, name) for name in CLOCKS}


class Reading(float):
    """A time or a duration. Arithmetic gives another Reading."""


def pass_on_mark(name: str) -> Callable[..., Any]:
    def compute(*operands: Any) -> Any:
        result = getattr(float, name)(*operands)
        return Reading(result) if type(result) is float else result

    return compute


for operator in ("neg", "abs", "round", *OPERATORS, *(f"r{name}" for name in OPERATORS)):
    setattr(Reading, f"__{operator}__", pass_on_mark(f"__{operator}__"))


def read_clock(name: str) -> float:
    return Reading(PLAIN[name]())


MARKING = {name: functools.partial(read_clock, name) for name in CLOCKS}


@contextlib.contextmanager
def mark_clocks(variables: dict[str, Any]) -> Iterator[None]:
    """Makes the clocks give readings. variables are the user's globals, which may have them too."""
    names = {id(clock): name for name, clock in PLAIN.items()}
    places = [
        (space, key, names[id(value)])
        for space in (vars(time), variables)
        for key, value in space.items()
        if id(value) in names
    ]
    for space, key, name in places:
        space[key] = MARKING[name]
    try:
        yield
    finally:
        for space, key, name in places:
            space[key] = PLAIN[name]
