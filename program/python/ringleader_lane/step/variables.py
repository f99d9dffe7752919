"""Tells the global variables of a program that are caches from those that are hidden state."""

from __future__ import annotations

import copy
import functools
import operator
from collections.abc import Callable, Sequence
from numbers import Number
from types import ModuleType
from typing import Any

from ..core.errors import refuse_global
from ..core.fingerprint import checksum, checksum_globals
from ..core.messages import ShardRequest
from ..data.batches import Batch

# The test of an abstract class is slow, and each shard repeats it for each global.
is_number: Callable[[type], bool] = functools.cache(lambda kind: issubclass(kind, Number))


class GlobalNumbers:
    """Refuses a global number that changes between two shards, such as a counter.

    The inspection compares all globals, but sees only the first step.
    """

    def __init__(self, module: ModuleType) -> None:
        self.variables = vars(module)
        self.values: dict[str, Number] | None = None  # after the last shard
        self.cache_keys: set[str] = set()  # such as the number of the file that is loaded

    def check_values(self, function: str) -> None:
        now = {name: v for name, v in self.variables.items() if is_number(type(v))}
        before, self.values = now if self.values is None else self.values, now
        for name, value in now.items() if now != before else ():
            old = before.get(name)
            is_free = name.startswith("__") or name in self.cache_keys
            if old is not value and old != value and not is_free:
                raise refuse_global(function, name)

    def find_cache_keys(self, read: Callable[[], Batch]) -> Batch:
        """Reads a batch.

        A number is the key of a cache if it is assigned together with a variable that is no number,
        and keeps its value when the batch is read again.
        """
        before = dict(self.variables)
        batch = read()
        assigned = {n: v for n, v in self.variables.items() if before.get(n) is not v}
        numbers = {n: v for n, v in assigned.items() if is_number(type(v))}
        if numbers.keys() - self.cache_keys and len(numbers) < len(assigned):
            batch = read()
            self.cache_keys.update(n for n, v in numbers.items() if self.variables.get(n) == v)
        return batch


def read_past_caches(
    module: ModuleType,
    function: str,
    read: Callable[[ShardRequest], Batch],
    shards: Sequence[ShardRequest],
) -> list[Batch]:
    """Reads the batches of shards, and refuses a global that this changes, unless it is a cache.

    A cache stays as it is when a batch is read twice in a row, unlike a counter or a generator. And
    a batch does not depend on what was read before, unlike with a vocabulary that grows.
    """
    first = checksum_globals(module)
    restore_globals = save_globals(module)
    batches = [read(shard) for shard in shards]
    filled = checksum_globals(module)
    changed = [name for name in filled if filled[name] != first.get(name)]
    if not changed:
        return batches
    found = [checksum(batch) for batch in batches]
    read(shards[-1])
    for name, value in checksum_globals(module).items():
        if value != filled.get(name):
            raise refuse_global(function, name)
    for shard, want in zip(shards[1:], found[1:], strict=True):
        restore_globals()
        if checksum(read(shard)) != want:
            raise refuse_global(function, changed[0])
    return batches


def save_globals(module: ModuleType) -> Callable[[], None]:
    """Returns a function that gives all globals their present values, and containers their parts.

    A cache may span several variables, and a checksum does not see a change of each: it knows only
    the classes of the program's objects.
    """
    bound = {name: value for name, value in vars(module).items() if not name.startswith("__")}
    containers = [(v, copy.copy(v)) for v in bound.values() if isinstance(v, (dict, list, set))]

    def restore() -> None:
        vars(module).update(bound)
        for container, saved in containers:
            if has_same_parts(container, saved):
                continue
            container.clear()
            (container.extend if isinstance(container, list) else container.update)(saved)

    return restore


def has_same_parts(a: Any, b: Any) -> bool:
    if len(a) != len(b) or not all(map(operator.is_, a, b)):
        return False
    return not isinstance(a, dict) or all(map(operator.is_, a.values(), b.values()))
