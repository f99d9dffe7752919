"""Marks the numbers that hooks derive from a clock, so that they stay out of the state."""

from __future__ import annotations

import contextlib
import sys
import time
from collections.abc import Callable, Iterator, Mapping
from typing import Any

from ..core.patching import identify
from .ownership import find_origin, read_variables

SECONDS = ("time", "perf_counter", "monotonic", "process_time", "thread_time")
OPERATORS = ("add", "sub", "mul", "truediv", "floordiv", "mod", "pow")
PLAIN = {name: getattr(time, name) for name in (*SECONDS, *(f"{name}_ns" for name in SECONDS))}


class Reading(float):
    """A time or a duration. Arithmetic gives another Reading."""


class WholeReading(int):
    """A Reading of a clock that counts nanoseconds."""


READINGS = Reading, WholeReading


def pass_on_mark(plain: type, name: str) -> Callable[..., object]:
    def compute(own: float, *others: object) -> object:
        if plain is int and others and isinstance(others[0], float):
            return getattr(Reading(own), name)(*others)
        result = getattr(plain, name)(own, *others)
        if type(result) is plain is int:
            return WholeReading(result)
        return Reading(result) if type(result) is float else result

    return compute


for operator in ("neg", "abs", "round", *OPERATORS, *(f"r{name}" for name in OPERATORS)):
    setattr(Reading, f"__{operator}__", pass_on_mark(float, f"__{operator}__"))
    setattr(WholeReading, f"__{operator}__", pass_on_mark(int, f"__{operator}__"))


def unmark_reading(value: Any) -> Any:
    """Returns the plain number of a Reading, and any other value as it is."""
    if type(value) is WholeReading:
        return int(value)
    return float(value) if type(value) is Reading else value


class MarkingClock:
    """Like the plain clock, and unlike a function or a partial, it is no method in a class."""

    def __init__(self, name: str) -> None:
        self.name = name

    def __call__(self) -> float:
        return (Reading if self.name in SECONDS else WholeReading)(PLAIN[self.name]())


MARKING = {name: MarkingClock(name) for name in PLAIN}


class Clocks:
    """The global variables that hold a clock, as after "from time import perf_counter"."""

    def __init__(self) -> None:
        self.places: list[tuple[dict[str, object], str, str]] = []  # globals, a key, and a clock
        self.imported = 0  # len(sys.modules) at the last search
        self.is_marking = False

    def find_places(self) -> None:
        names = {identify(clock): name for name, clock in (*PLAIN.items(), *MARKING.items())}
        modules = [m for m in list(sys.modules.values()) if not find_origin(m).is_library()]
        self.imported = len(sys.modules)
        self.places = [
            (variables, key, names[identify(value)])
            for variables in map(read_variables, (time, sys.modules.get("timeit"), *modules))
            for key, value in list(variables.items())
            if identify(value) in names
        ]

    @contextlib.contextmanager
    def mark_readings(self) -> Iterator[None]:
        if self.is_marking:  # an update may compute a loss
            yield
            return
        if self.imported != len(sys.modules):
            self.find_places()
        self.swap_clocks(PLAIN, MARKING)
        self.is_marking = True
        try:
            yield
        finally:
            self.is_marking = False
            self.swap_clocks(MARKING, PLAIN)

    def swap_clocks(self, old: Mapping[str, object], new: Mapping[str, object]) -> None:
        for variables, key, name in self.places:
            if variables.get(key) is old[name]:
                variables[key] = new[name]
