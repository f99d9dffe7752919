"""Finds what a program keeps outside of its state: attributes and global variables."""

from __future__ import annotations

import collections
import contextlib
import itertools
import math
import sys
from collections.abc import Iterable, Mapping
from numbers import Number
from types import FunctionType, SimpleNamespace
from typing import Any

from ..core.errors import MODULE
from ..core.fingerprint import checksum, generator_state, split_tensor
from .ownership import is_beside

MAX_DEPTH = 5
MAX_PARTS = 64  # that are looked at, of a container
MAX_ELEMENTS = 4096  # that are looked at, of an array

CONTAINERS = (list, tuple, set, frozenset, collections.deque)


class Survey:
    """Short texts that change with values, by the paths of the values. They have no addresses.

    It looks at a sample of what is large, and not into the objects of libraries, such as loggers.
    """

    def __init__(self, file: str, known: Iterable[Any]) -> None:
        """file is the program's. known are objects that the state has, which are left out."""
        self.file = file
        self.seen = set(map(id, known))
        self.found: dict[str, str] = {}

    def add_all(self, prefix: str, values: Mapping[str, Any], depth: int = 0) -> None:
        for name, value in list(values.items()):
            if not name.startswith("__"):
                self.add(prefix + name, value, depth)

    def add(self, path: str, value: Any, depth: int) -> None:
        if value is None or isinstance(value, (Number, itertools.count)):
            self.found[path] = repr(value)
        elif isinstance(value, (str, bytes)):
            self.found[path] = f"{len(value)} {value[:200]!r}"
        elif id(value) in self.seen or depth > MAX_DEPTH:
            pass
        elif isinstance(value, (dict, *CONTAINERS)):
            self.add_parts(path, value, depth + 1)
        elif isinstance(value, (type, FunctionType)):
            if value.__module__ == MODULE:
                self.add_attributes(path, value, depth + 1)
        elif hasattr(type(value), "shape") and hasattr(type(value), "reshape"):
            self.found[path] = describe_array(value)
        elif type(value).__name__ in ("Random", "RandomState", "Generator"):
            self.found[path] = str(checksum(generator_state(value) or get_state(value)))
        elif self.is_own(type(value)):
            self.add_attributes(path, value, depth + 1)

    def add_parts(self, path: str, value: Any, depth: int) -> None:
        self.found[f"len({path})"] = str(len(value))
        parts = value.items() if isinstance(value, dict) else enumerate(value)
        for i, (key, part) in enumerate(itertools.islice(parts, MAX_PARTS)):
            self.add(f"{path}[{repr(key) if isinstance(key, (int, str)) else i}]", part, depth)

    def add_attributes(self, path: str, value: Any, depth: int) -> None:
        self.seen.add(id(value))
        self.add_all(path + ".", getattr(value, "__dict__", {}), depth)
        if isinstance(value, FunctionType):
            self.add(f"defaults of {path}", value.__defaults__, depth)
            for name, cell in zip(value.__code__.co_freevars, value.__closure__ or (), strict=True):
                with contextlib.suppress(ValueError):  # the cell is empty
                    self.add(f"{name} of {path}", cell.cell_contents, depth)

    def is_own(self, kind: type) -> bool:
        """Tells whether the objects of a class may hold a part of the recipe."""
        file = getattr(sys.modules.get(kind.__module__), "__file__", None) or ""
        return is_beside(file, self.file) or kind is SimpleNamespace or hasattr(kind, "state_dict")


def describe_array(array: Any) -> str:
    with contextlib.suppress(Exception):  # of an unknown library
        if hasattr(array, "is_nested") and (parts := split_tensor(array))[0] is not array:
            return " ".join(map(describe_array, parts[:MAX_PARTS]))
        stride = 1
        while math.prod(-(-size // stride) for size in array.shape) > MAX_ELEMENTS:
            stride *= 2
        sample = array[(slice(None, None, stride),) * len(array.shape)]
        return f"{list(array.shape)} {checksum(sample)}"
    return ""


def get_state(generator: Any) -> Any:
    """Returns the state of a numpy.random.RandomState."""
    return generator.get_state() if hasattr(generator, "get_state") else None


def list_changes(before: dict[str, str], after: dict[str, str]) -> list[str]:
    """Returns the paths at which two surveys differ."""
    if before == after:
        return []
    return [path for path in {**before, **after} if before.get(path) != after.get(path)]
