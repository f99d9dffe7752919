"""Notices shards that change a program's objects, and picks some of them to be computed again.

A change proves nothing: caches and logs change too. Only another gradient in a new process does.
"""

from __future__ import annotations

import gc
import logging
import operator
import pickle
import random
import sys
from collections import deque
from collections.abc import Callable
from types import BuiltinFunctionType, CodeType, ModuleType
from typing import Any

from .errors import MODULE

MAX_PARTS = 100  # of a larger collection, only the length is watched
MAX_OBJECTS = 10000  # that are looked at, those nearest to the roots first
STRIDE = 32  # shards from look to look, after as many that each get one
REST = 16  # after a pick, the number of shards grows by this factor before the next look

COLLECTIONS = (list, tuple, dict, set, frozenset, deque)
OPAQUE = (str, bytes, int, float, ModuleType, CodeType, BuiltinFunctionType, logging.Logger)


class Changes:
    """Watches what some objects refer to, and their generators of random numbers.

    It does not look into arrays, tensors and imported modules, which would take too long.
    """

    def __init__(self, *roots: Any) -> None:
        self.roots, self.shards = roots, 0
        self.alert_until = self.rest_until = 0  # numbers of shards
        self.find_objects()

    def find_objects(self) -> None:
        self.holders: list[Any] = []
        self.readers: list[Callable[[], Any]] = []
        torch = sys.modules.get("torch")
        # The dicts of a layer's hooks would be most of the objects.
        hooks = [name for name in vars(torch.nn.Module()) if "hooks" in name] if torch else []
        queue, seen = deque(self.roots), set[int]()
        while queue and len(seen) < MAX_OBJECTS:
            value = queue.popleft()
            if id(value) in seen or is_opaque(value):
                continue
            seen.add(id(value))
            if reader := find_reader(value):
                self.readers.append(reader)
                continue
            if torch and issubclass(type(value), torch.nn.Module):
                seen.update(id(vars(value).get(name)) for name in hooks)
            queue += gc.get_referents(value)
            if type(value) is not tuple:
                self.holders.append(value)
        self.parts, self.values = self.look()

    def look(self) -> tuple[list[Any], list[Any]]:
        return gc.get_referents(*self.holders), [read() for read in self.readers]

    def picks_shard(self) -> bool:
        """Tells whether this shard has changed the objects, and an earlier one has too.

        A look takes 1 % of a small shard, so looks are rare until one of them finds a change. Then
        each shard gets one, for as many shards as there have been.
        """
        self.shards += 1
        is_alert = self.shards <= self.alert_until
        is_turn = self.shards < STRIDE or self.shards % STRIDE == 0
        if not is_alert and (self.shards < self.rest_until or not is_turn):
            return False
        parts, values = self.look()
        is_alike = len(parts) == len(self.parts) and values == self.values
        if is_alike and all(map(operator.is_, parts, self.parts)):
            return False
        self.find_objects()  # there may be new ones
        if is_alert:
            self.alert_until, self.rest_until = 0, REST * self.shards
        else:
            self.alert_until = self.shards + max(self.shards, STRIDE)
        return is_alert


def is_opaque(value: Any) -> bool:
    """Tells whether a value has no parts, or none that belong to the program."""
    kind, torch = type(value), sys.modules.get("torch")
    if kind is dict and "__spec__" in value:  # the globals of a module
        return bool(value.get("__name__") != MODULE)
    if issubclass(kind, type):
        return getattr(value, "__module__", "") != MODULE
    if hasattr(kind, "cache_info"):  # functools.lru_cache
        return True
    return issubclass(kind, OPAQUE) or bool(torch and issubclass(kind, torch.Tensor))


def find_reader(value: Any) -> Callable[[], Any] | None:
    """Returns a function that reads a generator's state, or a large collection's length."""
    kind, torch, numpy = type(value), sys.modules.get("torch"), sys.modules.get("numpy.random")
    if kind is random.Random:
        return lambda: random.Random.getstate(value)
    if numpy and issubclass(kind, numpy.BitGenerator):
        return lambda: pickle.dumps(value.state)
    if torch and issubclass(kind, torch.Generator):
        return lambda: value.get_state().numpy().tobytes()
    if issubclass(kind, COLLECTIONS) and len(value) > MAX_PARTS:
        return None if kind is dict and "__spec__" in value else value.__len__
    return None
