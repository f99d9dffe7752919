"""Turns the values that hooks keep in attributes into trees for shards and checkpoints, and back."""

from __future__ import annotations

import collections
import datetime
import pathlib
import sys
import time
import weakref
from collections.abc import Callable, Collection, Mapping
from typing import Any

import numpy
import torch

from ...core.errors import Refused
from ...state.keeper import ArrayTable
from ...state.trees import decode_tree, encode_tree
from ...torch.settings import get_inline, put_inline
from ...usercode.clocks import READINGS, Reading
from ...usercode.ownership import is_users_class
from .constants import CONSTANT, read_constant, spell_constant
from .folder import hide_folder, show_folder
from .object_names import MARKS, find_object, name_memory, name_object
from .owners import is_resource
from .placeholders import LongList, Placeholder, is_placeholder
from .values import ARRAYS, CLOCK, MAX_ITEMS, MAX_SENT, SCALARS, SEQUENCES, is_frame

MAX_INLINE = 64  # elements of an array that a checkpoint has in its JSON
STARTED = time.monotonic()
DAY = 86400  # seconds, which is more than time zones differ

# Texts that stand for other values in a stored tree.
LONG, LOST, OWN, NOW, AWARE_NOW, DURATION = (
    f"\0{word}" for word in ("long", "lost", "own", "now", "aware now", "duration")
)
PRIVATE = "\0private"  # in place of a whole attribute: see Tracker.private
# A dict with one of these keys stands for another value.
STATE, CLASS, FIELDS, FRAME, PATH, DATE = (
    f"\0{word}" for word in ("state", "class", "fields", "frame", "path", "date")
)

# A checkpoint has a tensor that requires a gradient once for each place that refers to it. Loaded
# tensors require none, so these ones, by id, are stored in that way too: see hooks/clones.py.
stored_apart: weakref.WeakValueDictionary[int, torch.Tensor] = weakref.WeakValueDictionary()


class Unstorable(Exception):
    """A value has a part that no tree can have."""


class LostResource(Placeholder):
    """Is a file or a lock that another process has opened."""


def simplify_value(value: Any, known: Collection[int], for_shards: bool = False) -> Any:  # noqa: PLR0911
    """Returns a copy of a structure that encode_tree takes, or raises Unstorable."""
    kind = type(value)
    if is_placeholder(value):
        if kind is LostResource and not for_shards:
            return OWN
        raise Unstorable
    if name := name_object(value):
        return name
    if kind in SCALARS or issubclass(kind, numpy.generic):
        return hide_folder(value) if kind is str else value
    if id(value) in known:
        raise Unstorable
    if isinstance(value, ARRAYS):
        return simplify_array(value, for_shards)
    if isinstance(value, Mapping):
        return {
            simplify_value(key, known, for_shards): simplify_value(part, known, for_shards)
            for key, part in value.items()
        }
    if for_shards and kind is list and len(value) > MAX_ITEMS:
        return LONG
    if kind in SEQUENCES or kind is torch.Size:
        return rebuild(value, [simplify_value(part, known, for_shards) for part in value])
    return simplify_object(value, known, for_shards)


def simplify_array(array: Any, for_shards: bool) -> object:
    if not for_shards and (name := name_memory(array)):
        return name
    if for_shards and numpy.prod(array.shape) > MAX_SENT:
        raise Unstorable
    if isinstance(array, torch.Tensor) and (array.requires_grad or id(array) in stored_apart):
        return array.detach()
    return array


def simplify_object(value: Any, known: Collection[int], for_shards: bool) -> object:  # noqa: PLR0911
    kind = type(value)
    if kind in READINGS:
        return CLOCK
    if text := spell_constant(value):
        return text
    if kind is pathlib.PosixPath:
        return {PATH: hide_folder(str(value))}
    if isinstance(value, tuple) and hasattr(kind, "_fields") and (name := name_object(kind)):
        return {FIELDS: name, "parts": simplify_value(list(value), known, for_shards)}
    # A shard gets none of the others: it would lose its writes, or compute with a stand-in.
    if for_shards:
        raise Unstorable
    if kind in (datetime.datetime, datetime.timedelta):
        return simplify_time(value)
    if is_resource(value):
        return OWN
    if is_frame(value) and value.size <= MAX_SENT:
        content = value.to_dict("tight"), list(map(str, value.dtypes))
        return {FRAME: simplify_value(content, known)}
    is_plain = all(map(is_users_class, kind.__mro__[:-1])) and hasattr(value, "__dict__")
    if not is_plain or not (name := name_object(kind)):
        raise Unstorable
    return {CLASS: name, **simplify_value(vars(value), {*known, id(value)})}  # no cycle passes


def simplify_time(value: Any) -> object:
    """A time in the life of this process is one of the clock."""
    if type(value) is datetime.timedelta:
        return DURATION
    if abs(time.time() - value.timestamp()) > time.monotonic() - STARTED + DAY:
        return {DATE: value.isoformat()}
    return AWARE_NOW if value.tzinfo else NOW


def rebuild(like: Any, parts: list[object]) -> Any:
    is_deque = isinstance(like, collections.deque)
    return collections.deque(parts, like.maxlen) if is_deque else type(like)(parts)


class Codec:
    """Turns simplified values into JSON and back. Without a table, the JSON has all arrays."""

    def __init__(self, device: torch.device, table: ArrayTable | None = None) -> None:
        self.device, self.table = device, table
        self.fetched: set[int] = set()  # ids of the arrays that decode has taken from the table

    def encode(self, value: object, path: str) -> object:
        try:
            return encode_tree(value, path, self.put_array)
        except Refused as error:
            raise Unstorable from error

    def decode(self, tree: object) -> Any:
        return decode_tree(tree, self.get_array)

    def put_array(self, path: str, array: Any) -> object:
        if self.table and numpy.prod(array.shape) > MAX_INLINE:
            return self.table.put(path, array)
        return {"inline": put_inline(path, array), "gpu": getattr(array, "is_cuda", False)}

    def get_array(self, entry: Any) -> object:
        if "inline" not in entry:
            assert self.table is not None
            stored = self.table.get(entry)
            self.fetched.add(id(stored))
            return stored
        array = get_inline(entry["inline"])
        return array.to(self.device) if entry["gpu"] else array


def revive_value(value: Any, old: object, name: str) -> Any:
    """Undoes simplify_value. A dict or a list that is there stays, with its class and aliases."""
    old = None if is_placeholder(old) else old
    if type(value) is str:
        return revive_text(value, old, name)
    if type(value) is dict:
        is_marked = not value.keys().isdisjoint((STATE, CLASS, FIELDS, FRAME, PATH, DATE))
        return (revive_object if is_marked else revive_dict)(value, old, name)
    if type(value) not in SEQUENCES:
        return value
    revived = rebuild(value, [revive_value(part, None, name) for part in value])
    if type(old) is list and type(value) is list:
        old[:] = revived
        return old
    return revived


def revive_text(text: str, old: object, name: str) -> object:
    if text == OWN:
        return old if is_resource(old) else LostResource(explain_lost(name))
    if text.startswith(CONSTANT):
        return MARKED[LOST](name) if (found := read_constant(text)) is None else found
    if text.startswith(MARKS):
        return MARKED[LOST](name) if (found := find_object(text)) is None else found
    return MARKED[text](name) if text in MARKED else show_folder(text)


def revive_dict(value: dict[object, object], old: object, name: str) -> Any:
    into = old if isinstance(old, dict) else {}
    makes_defaults = isinstance(into, collections.defaultdict) and into.default_factory
    pairs = ((revive_value(key, None, name), part) for key, part in value.items())
    parts = {
        key: revive_value(part, into[key] if makes_defaults else into.get(key), name)
        for key, part in pairs
    }
    into.clear()
    into.update(parts)
    return into


def revive_object(value: dict[str, Any], old: object, name: str) -> object:  # noqa: PLR0911
    """Imports nothing, and calls no constructor of the user's."""
    if STATE in value:
        return load_state(old, value[STATE])
    if PATH in value:
        return pathlib.Path(show_folder(value[PATH]))
    if DATE in value:
        return datetime.datetime.fromisoformat(value[DATE])
    if FRAME in value and "pandas" in sys.modules:
        content, types = revive_value(value[FRAME], None, name)
        frame = sys.modules["pandas"].DataFrame.from_dict(content, orient="tight")
        return frame.astype(dict(zip(frame.columns, types, strict=True)))
    kind: Any = find_object(value.get(CLASS) or value.get(FIELDS) or "")
    if not isinstance(kind, type):
        return MARKED[LOST](name)
    if FIELDS in value:
        return tuple.__new__(kind, revive_value(value["parts"], None, name))
    made: Any = object.__new__(kind)
    vars(made).update(revive_dict({n: x for n, x in value.items() if n != CLASS}, None, name))
    return made


def read_state(value: Any) -> Any:
    """Returns the content of an array or of an object with state_dict, for load_state."""
    return value if isinstance(value, ARRAYS) else value.state_dict()


def load_state(into: Any, state: Any) -> object:
    """Writes in place, so that other names and views of the value follow."""
    if isinstance(into, ARRAYS):
        (into.detach() if isinstance(into, torch.Tensor) else into)[...] = state
    else:
        into.load_state_dict(revive_value(state, None, "a state_dict"))
    return into


def explain_lost(name: str) -> str:
    return (
        f"{name}, which the job cannot store or pass to this process; want numbers, texts and small "
        "tensors there, a buffer, or an object that is made before the first step"
    )


MARKED: dict[str, Callable[[str], object]] = {
    CLOCK: lambda _: Reading(1),  # so a duration is wrong once after each new process
    NOW: lambda _: datetime.datetime.now(),
    AWARE_NOW: lambda _: datetime.datetime.now(datetime.timezone.utc),
    DURATION: lambda _: datetime.timedelta(seconds=1),
    LONG: LongList,
    LOST: lambda name: Placeholder(explain_lost(name)),
}
