"""Finds what a data set or a function holds: in attributes, closures and the globals it names."""

from __future__ import annotations

import argparse
import collections
import contextlib
import functools
import itertools
from collections.abc import Iterator, Mapping
from types import CodeType, FunctionType, MethodType, ModuleType, SimpleNamespace
from typing import Any

from ..usercode.ownership import PACKAGE, TRAINERS, is_pythons, is_users_code, read_variables

MAX_OBJECTS = 20_000
LONG = 100  # entries from which a list is a column, and a dict has data instead of names
LARGE = 1 << 20  # bytes
MAX_PARTS = 2000  # of one list of objects
SCALARS = type(None), int, float, complex, str, bytes
# Their objects lead to a trainer, or have parts that are no data.
CLOSED = frozenset((PACKAGE, *TRAINERS, "pandas", "h5py", "numpy")) - {"torch"}

Parts = Iterator[tuple[str, object]]


def list_held(roots: Mapping[str, object]) -> Parts:
    """Yields each value once, with its place such as `data.parts[2].labels`, the nearest first.

    The order is the same in each process. A column is yielded as a whole.
    """
    queue = collections.deque(roots.items())
    seen: dict[int, object] = {}  # keeps each object alive, and so its id unique
    while queue:
        place, value = queue.popleft()
        if isinstance(value, SCALARS):
            yield place, value
        elif id(value) not in seen:
            seen[id(value)] = value
            yield place, value
            room = max(MAX_OBJECTS - len(seen) - len(queue), 0)
            parts = itertools.islice(list_parts(value), min(room, MAX_PARTS))
            with contextlib.suppress(Exception):  # a proxy may fail at any question
                queue.extend((place + name, part) for name, part in parts)


def is_plain(value: object) -> bool:
    """Tells whether a value has only numbers, texts and small arrays that lie in memory."""
    if isinstance(value, (list, tuple, dict)):
        parts = value.values() if isinstance(value, dict) else value
        return all(map(is_plain, itertools.islice(parts, LONG)))
    kind = type(value)
    is_array = kind.__module__ in ("numpy", "torch") and kind.__name__ != "memmap"
    return isinstance(value, SCALARS) or (is_array and getattr(value, "nbytes", LARGE) < LARGE)


def is_column(value: Any) -> bool:
    return type(value) in (list, tuple) and len(value) >= LONG and is_plain(value[0])


def list_parts(value: Any) -> Parts:
    kind = type(value)
    if issubclass(kind, dict):
        has_names = len(value) < LONG
        if has_names or not is_plain(next(iter(dict.values(value)))):
            for i, (key, part) in enumerate(dict.items(value)):
                is_name = has_names and isinstance(key, str) and key.isidentifier()
                yield f".{key}" if is_name else f"[{i}]", part
    elif issubclass(kind, (list, tuple)) and not is_column(value):
        yield from ((f"[{i}]", part) for i, part in enumerate(value))
    elif kind is functools.partial:
        yield from (("", value.func), ("", value.args), ("", value.keywords))
    elif kind is MethodType:
        yield from (("", value.__self__), ("", value.__func__))
    elif kind is FunctionType:
        yield from list_named(value)
    elif issubclass(kind, type):
        for base in filter(is_users_code, value.__mro__):
            names = (name for name in vars(base) if name != "__init__")
            yield from ((f".{name}", vars(base)[name]) for name in names)
    elif is_open(kind):
        yield from ((f".{name}", part) for name, part in read_variables(value).items())
        yield "", kind


def is_open(kind: type) -> bool:
    if issubclass(kind, ModuleType) or kind.__module__.partition(".")[0] in CLOSED:
        return False
    # A user's model leads to her trainer too.
    is_of_trainer = any(base.__name__ in ("LightningModule", "Trainer") for base in kind.__mro__)
    is_record = kind in (SimpleNamespace, argparse.Namespace)
    return is_record or not (is_of_trainer or (is_pythons(kind) and not is_users_code(kind)))


def list_named(function: FunctionType) -> Parts:
    """Yields a function's closure, and the globals that it names if it is the user's."""
    cells = zip(function.__code__.co_freevars, function.__closure__ or (), strict=True)
    for name, cell in cells:
        with contextlib.suppress(ValueError):  # it has no value yet
            yield f".{name}", cell.cell_contents
    if not is_users_code(function):
        return
    names = dict.fromkeys(list_names(function.__code__))
    for name in filter(function.__globals__.__contains__, names):
        yield f".{name}", (found := function.__globals__[name])
        if issubclass(type(found), ModuleType) and is_users_code(found):
            inner = read_variables(found)
            yield from ((f".{name}.{x}", inner[x]) for x in names if x in inner)


def list_names(code: CodeType) -> Iterator[str]:
    yield from code.co_names
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield from list_names(constant)
