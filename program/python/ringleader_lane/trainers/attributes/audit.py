"""Finds changes that the state lacks: in a few elements of a large value, or in a library's object."""

from __future__ import annotations

import contextlib
import pickle
import warnings
import zlib
from collections.abc import Collection
from types import FunctionType, MethodType, ModuleType
from typing import Any

import torch

from ...core.fingerprint import checksum
from ...usercode.hidden import describe_array
from .owners import is_left_alone
from .tracker import Key, Memory
from .values import ARRAYS, SCALARS

MAX_HASHED = 16 << 20  # bytes of one value


class Exhausted(Exception):
    """Ends the hash of a large value."""


class Hasher(pickle.Pickler):
    """Hashes a pickle, which is what each class says that its objects consist of."""

    def __init__(self, known: Collection[int]) -> None:
        self.known, self.hash, self.left = known, 0, MAX_HASHED
        super().__init__(self, pickle.HIGHEST_PROTOCOL)

    def write(self, data: Any) -> None:
        content = data.raw() if isinstance(data, pickle.PickleBuffer) else memoryview(data)
        self.hash = zlib.crc32(content[: self.left], self.hash)
        self.spend(content.nbytes)

    def spend(self, size: int) -> None:
        self.left -= size
        if self.left <= 0:
            raise Exhausted

    def reducer_override(self, value: Any) -> Any:  # noqa: PLR0911  one for each kind
        kind = type(value)
        if value is int:
            return NotImplemented
        is_code = issubclass(kind, (type, FunctionType, ModuleType)) or kind is type(len)
        if kind is MethodType:
            return int, (id(value.__func__), value.__self__)
        if id(value) in self.known or is_code or is_left_alone(value):
            return int, ()  # a scan sees if an attribute gets another one
        if issubclass(kind, torch.nn.Module):
            return int, (value.state_dict(), list(map(list_settings, value.modules())))
        with contextlib.suppress(TypeError, AttributeError, RuntimeError, pickle.PicklingError):
            if not issubclass(kind, ARRAYS):
                return value.__reduce_ex__(pickle.HIGHEST_PROTOCOL)
            fits = value.nbytes < self.left
            self.left -= value.nbytes * fits
            return int, (checksum(value) if fits else describe_array(value),)
        return int, ()


def list_settings(layer: torch.nn.Module) -> list[Any]:
    """Leaves out what the first forward pass may set up."""
    return [(n, x) for n, x in vars(layer).items() if type(x) in SCALARS and not n.startswith("_")]


def hash_value(value: Any, known: Collection[int]) -> int:
    """known has the ids of objects whose content does not count."""
    hasher = Hasher(known)
    # An error ends the hash at the same place each time.
    with warnings.catch_warnings(), contextlib.suppress(Exception):
        warnings.simplefilter("ignore")
        hasher.dump(value)
    return hasher.hash


class Audit:
    """Reads whole values, which takes too long for each step."""

    def __init__(self, memory: Memory) -> None:
        self.memory = memory
        self.first = self.hash_values(memory.seen)

    def hash_values(self, keys: Collection[Key]) -> dict[Key, int]:
        memory = self.memory
        values = {key: memory.read_value(key) for key in keys if key not in memory.noticed}
        distinct = {id(x): x for x in values.values() if type(x) not in (*SCALARS, FunctionType)}
        hashes = {at: hash_value(x, memory.known) for at, x in distinct.items()}
        return {key: hashes[id(x)] for key, x in values.items() if id(x) in hashes}

    def take_changes(self) -> list[Key]:
        """Returns the attributes that have changed without a scan seeing it, each only once."""
        now = self.hash_values(self.first)
        changed = [key for key in now if now[key] != self.first[key]]
        self.first = {key: now[key] for key in now.keys() - changed}
        return sorted(changed)
