"""Compares, stores and restores the values that hooks keep in attributes."""

from __future__ import annotations

import collections
import contextlib
import itertools
import math
import sys
from collections.abc import Callable, Collection, Mapping
from types import MethodType
from typing import Any

import numpy
import torch

from ..checks.fingerprint import checksum
from ..checks.hidden import describe_array
from ..runtime.errors import Refused
from ..state.keeper import ArrayTable
from ..state.trees import decode_tree, encode_tree
from ..torch.settings import get_inline, put_inline
from .clocks import MARKING, PLAIN, Reading
from .folder import hide_folder, show_folder
from .placeholders import LongList, Placeholder, is_placeholder
from .users import is_users_class

SCALARS = (type(None), bool, int, float, str, bytes)
SEQUENCES = (list, tuple, set, frozenset, collections.deque)
ARRAYS = (torch.Tensor, numpy.ndarray)
CLOCK_IDS = set(map(id, [*PLAIN.values(), *MARKING.values()]))

MAX_DEPTH = 4
SAMPLED = 32  # parts at each end of a container whose content is compared
MAX_FLAT = 4096  # numbers or texts in a container of which all are compared
MAX_INLINE = 64  # elements of an array that a checkpoint has in its JSON
MAX_SENT = 1 << 16  # elements of an array that a shard gets or sets
MAX_ITEMS = 64  # of a list that a shard gets

# Texts that stand for other values in a stored tree.
CLOCK, LONG, LOST, MISSING, STATE, CLASS = (
    f"\0{word}" for word in ("clock", "long", "lost", "no", "state", "class")
)


class Unstorable(Exception):
    """A value has a part that no tree can have."""


def has_state(value: Any) -> bool:
    return hasattr(type(value), "state_dict") and hasattr(type(value), "load_state_dict")


def describe_value(value: Any, known: Collection[int], depth: int = 0) -> Any:  # noqa: PLR0911
    """Returns something that changes with a value. Of a large one, only a sample counts.

    known has the ids of objects whose content does not count.
    """
    kind = type(value)
    if kind in SCALARS or kind is Reading or issubclass(kind, numpy.generic):
        return repr(value) if kind not in (str, bytes) else value
    if id(value) in CLOCK_IDS:
        return CLOCK
    if id(value) in known or depth > MAX_DEPTH or is_placeholder(value):
        return id(value)
    if issubclass(kind, ARRAYS):
        array = value.detach() if issubclass(kind, torch.Tensor) else value
        is_small = kind in ARRAYS and not getattr(array, "is_meta", False)
        is_small = is_small and not getattr(array, "is_nested", False)
        is_small = is_small and math.prod(array.shape) <= MAX_SENT
        return checksum(array) if is_small else describe_array(array)
    if kind is MethodType:  # each access makes a new one
        return id(value.__func__), id(value.__self__)
    if issubclass(kind, (dict, *SEQUENCES)):
        return describe_parts(value, known, depth + 1)
    if has_state(value):
        return id(value), describe_value(value.state_dict(), known, depth + 1)
    return id(value)


def describe_parts(value: Any, known: Collection[int], depth: int) -> Any:
    parts = value.values() if isinstance(value, dict) else value
    last = () if isinstance(value, (set, frozenset)) or len(value) <= SAMPLED else reversed(parts)
    ends = [*itertools.islice(parts, SAMPLED), *itertools.islice(last, SAMPLED)]
    whole = []
    if len(value) <= MAX_FLAT:
        with contextlib.suppress(TypeError):  # a part has no hash
            whole += [hash(tuple(value))] if isinstance(value, dict) else []
            if len(value) > len(ends) and all(type(part) in SCALARS for part in ends):
                whole.append(hash(tuple(parts)))
    return len(value), whole, [describe_value(part, known, depth) for part in ends]


def simplify_value(value: Any, known: Collection[int], for_shards: bool = False) -> Any:  # noqa: PLR0911
    """Returns a copy of a structure that encode_tree takes, or raises Unstorable."""
    kind = type(value)
    if kind in SCALARS or issubclass(kind, numpy.generic):
        return hide_folder(value) if kind is str else value
    if kind is Reading:
        return CLOCK
    if id(value) in known or is_placeholder(value):
        raise Unstorable
    if isinstance(value, ARRAYS):
        if for_shards and numpy.prod(value.shape) > MAX_SENT:
            raise Unstorable
        return value.detach() if isinstance(value, torch.Tensor) and value.requires_grad else value
    if isinstance(value, Mapping):
        return {key: simplify_value(part, known, for_shards) for key, part in value.items()}
    if for_shards and kind is list and len(value) > MAX_ITEMS:
        return LONG
    if kind in SEQUENCES or kind is torch.Size:
        return rebuild(value, [simplify_value(part, known, for_shards) for part in value])
    # A shard gets no object: what it wrote to one would be lost.
    if for_shards or not is_plain_object(value):
        raise Unstorable
    inner = {*known, id(value)}  # so a cycle is unstorable
    return {CLASS: f"{kind.__module__} {kind.__name__}", **simplify_value(vars(value), inner)}


def is_plain_object(value: Any) -> bool:
    """Tells whether another process can make an object of the user's from its attributes."""
    kind = type(value)
    is_named = (
        is_users_class(kind) and vars(sys.modules[kind.__module__]).get(kind.__name__) is kind
    )
    return is_named and all(map(is_users_class, kind.__mro__[:-1])) and hasattr(value, "__dict__")


def revive_object(attributes: dict[str, Any], name: str) -> Any:
    """Runs no code of the class, and imports nothing."""
    module, _, title = attributes.pop(CLASS).partition(" ")
    kind = getattr(sys.modules.get(module), "__dict__", {}).get(title)
    if not isinstance(kind, type) or not is_users_class(kind):
        return MARKED[LOST](name)
    made: Any = object.__new__(kind)
    vars(made).update(revive_value(attributes, None, name))
    return made


def rebuild(like: Any, parts: list[Any]) -> Any:
    is_deque = isinstance(like, collections.deque)
    return collections.deque(parts, like.maxlen) if is_deque else type(like)(parts)


class Codec:
    """Turns simplified values into JSON and back. Without a table, the JSON has all arrays."""

    def __init__(self, device: torch.device, table: ArrayTable | None = None) -> None:
        self.device, self.table = device, table

    def encode(self, value: Any, path: str) -> Any:
        try:
            return encode_tree(value, path, self.put_array)
        except Refused as error:
            raise Unstorable from error

    def decode(self, tree: Any) -> Any:
        return decode_tree(tree, self.get_array)

    def put_array(self, path: str, array: Any) -> Any:
        if self.table and numpy.prod(array.shape) > MAX_INLINE:
            return self.table.put(path, array)
        return {"inline": put_inline(path, array), "gpu": getattr(array, "is_cuda", False)}

    def get_array(self, entry: Any) -> Any:
        if "inline" not in entry:
            assert self.table is not None
            return self.table.get(entry)
        array = get_inline(entry["inline"])
        return array.to(self.device) if entry["gpu"] else array


def revive_value(value: Any, old: Any, name: str) -> Any:  # noqa: PLR0911  one for each kind
    """Undoes simplify_value. A dict or a list that is there stays, with its class and aliases."""
    if type(value) is str:
        return MARKED[value](name) if value in MARKED else show_folder(value)
    if is_placeholder(old):
        old = None
    if type(value) is dict and STATE in value:
        old.load_state_dict(value[STATE])
        return old
    if type(value) is dict and CLASS in value:
        return revive_object(dict(value), name)
    if type(value) is dict:
        into = old if isinstance(old, dict) else {}
        makes_defaults = isinstance(into, collections.defaultdict) and into.default_factory
        parts = {
            key: revive_value(part, into[key] if makes_defaults else into.get(key), name)
            for key, part in value.items()
        }
        into.clear()
        into.update(parts)
        return into
    if type(value) not in SEQUENCES:
        return value
    revived = rebuild(value, [revive_value(part, None, name) for part in value])
    if type(old) is list and type(value) is list:
        old[:] = revived
        return old
    return revived


MARKED: dict[str, Callable[[str], Any]] = {
    CLOCK: lambda _: Reading(1),  # so a duration is wrong once after each new process
    LONG: LongList,
    LOST: lambda name: Placeholder(
        f"{name}, which the job cannot store or pass to this process; want numbers, texts and small "
        "tensors there, a buffer, or an object that is made before the first step"
    ),
}
