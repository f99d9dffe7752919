"""Finds changes that the state lacks: in a few elements of a large value, or in a library's object."""

from __future__ import annotations

import contextlib
import itertools
import pickle
import sys
import warnings
import zlib
from collections.abc import Collection
from types import FunctionType, MethodType, ModuleType
from typing import Any

import torch

from ...core.fingerprint import checksum
from ...usercode.hidden import describe_array
from ...usercode.ownership import find_origin, list_modules
from .owners import MAX_LISTED, is_left_alone
from .tracker import AttributeKey, Tracker
from .values import ARRAYS, SCALARS, read_own_state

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
            layers = (layer for layer in value.modules() if id(layer) not in self.known)
            return int, (read_own_state(value, self.known), list(map(list_settings, layers)))
        with contextlib.suppress(TypeError, AttributeError, RuntimeError, pickle.PicklingError):
            if not issubclass(kind, ARRAYS):
                return value.__reduce_ex__(pickle.HIGHEST_PROTOCOL)
            fits = value.nbytes < self.left
            self.left -= value.nbytes * fits
            return int, (checksum(value) if fits else describe_array(value),)
        return int, ()


def list_settings(layer: torch.nn.Module) -> list[object]:
    """Leaves out what the first forward pass may set up."""
    return [(n, x) for n, x in vars(layer).items() if type(x) in SCALARS and not n.startswith("_")]


def hash_value(value: object, known: Collection[int]) -> int:
    """known has the ids of objects whose content does not count."""
    hasher = Hasher(known)
    # An error ends the hash at the same place each time.
    with warnings.catch_warnings(), contextlib.suppress(Exception):
        warnings.simplefilter("ignore")
        hasher.dump(value)
    return hasher.hash


def list_helpers(tracker: Tracker) -> dict[str, ModuleType]:
    """Returns the modules of the installed packages that owners refer to, and that no state has."""
    held = (value for owner in tracker.owners.values() for _, value in owner.list_held())
    origins = {find_origin(module) for value in held for module in list_modules(value)}
    packages = {o.package for o in origins if o.may_be_users() and not o.is_users()}
    return {
        name: module
        for name, module in list(sys.modules.items())
        if name.partition(".")[0] in packages and type(module) is ModuleType
    }


def list_numbers(value: object) -> list[object]:
    """Returns a number, or those at the beginning of a plain dict or list."""
    parts = value.values() if type(value) is dict else value if type(value) is list else [value]
    return [x for x in itertools.islice(parts, MAX_LISTED) if type(x) in (bool, int, float)]


class Audit:
    """Reads whole values, which takes too long for each step."""

    def __init__(self, tracker: Tracker) -> None:
        self.tracker = tracker
        self.first = self.hash_values(tracker.seen)
        self.helpers = list_helpers(tracker)
        self.numbers = self.read_numbers()

    def read_numbers(self) -> dict[AttributeKey, str]:
        """Returns those in the helpers' global variables. A private collection may be a cache."""
        return {
            AttributeKey(name, variable): repr(numbers)
            for name, module in self.helpers.items()
            for variable, value in list(vars(module).items())
            if (numbers := list_numbers(value)) and (variable[0] != "_" or numbers[0] is value)
        }

    def hash_values(self, keys: Collection[AttributeKey]) -> dict[AttributeKey, int]:
        tracker = self.tracker
        values = {key: tracker.read_value(key) for key in keys if key not in tracker.noticed}
        distinct = {id(x): x for x in values.values() if type(x) not in (*SCALARS, FunctionType)}
        hashes = {at: hash_value(x, tracker.known) for at, x in distinct.items()}
        return {key: hashes[id(x)] for key, x in values.items() if id(x) in hashes}

    def take_changes(self) -> list[AttributeKey]:
        """Returns the attributes that have changed without a scan seeing it, each only once."""
        now = self.hash_values(self.first)
        changed = [key for key in now if now[key] != self.first[key]]
        self.first = {key: now[key] for key in now.keys() - changed}
        before, self.numbers = self.numbers, self.read_numbers()
        return sorted(changed) + [key for key in before if self.numbers.get(key) != before[key]]
