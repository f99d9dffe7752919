"""Takes what a shard writes to attributes and metrics to the update, which merges the shards."""

from __future__ import annotations

import collections
import contextlib
import copy
from collections.abc import Iterator
from numbers import Number
from typing import Any, Literal, NamedTuple

import numpy
import torch

from .codec import Unstorable, revive_value, simplify_value
from .constants import hide_constants
from .owners import HOOKS
from .placeholders import LongList, is_placeholder
from .tracker import AttributeKey, Tracker
from .values import ARRAYS, MAX_ITEMS, MAX_SENT, MISSING

Path = tuple[Any, ...]  # an AttributeKey, and then keys of dicts
MAX_DEPTH = 3


WriteKind = Literal["set", "replace", "add", "extend"]
SentWrite = tuple[WriteKind, Path, object]  # an AttributeWrite in a tree, which has plain tuples


class AttributeWrite(NamedTuple):
    """A change by a shard. Unlike "set", "replace" may build on the old value."""

    kind: WriteKind
    path: Path
    value: object  # for "add", the old and the new number

    @property
    def key(self) -> AttributeKey:
        return AttributeKey(*self.path[:2])


class Shot(NamedTuple):
    """A value before a shard."""

    value: Any
    content: Any  # the length of a list, shots of a dict's parts, or a copy of a tensor


def take_shot(value: object, depth: int = 0) -> Shot:
    if type(value) is LongList:
        value.appended.clear()
    if is_placeholder(value):
        return Shot(value, None)
    if isinstance(value, list):
        return Shot(value, list(value) if len(value) <= MAX_ITEMS else len(value))
    if type(value) is collections.deque:
        return Shot(value, list(value))
    if isinstance(value, dict) and len(value) <= MAX_ITEMS and depth < MAX_DEPTH:
        return Shot(value, {key: take_shot(part, depth + 1) for key, part in value.items()})
    return Shot(value, copy_small(value))


def copy_small(value: Any) -> object:
    """Returns a copy of an array of numbers that a shard can send, or None."""
    if type(value) is torch.Tensor and value.numel() <= MAX_SENT and not value.requires_grad:
        return value.clone()
    is_plain = type(value) is numpy.ndarray and value.dtype.kind in "if" and value.flags.writeable
    return value.copy() if is_plain and value.size <= MAX_SENT else None


def count_stayed(before: list[object], now: Any) -> int:
    """Returns how many of a deque's first parts were its last ones before, or -1 after a removal."""
    parts, is_full = list(now), len(now) == now.maxlen
    for dropped in range(len(before) + 1 if is_full else 1):
        stayed = before[dropped:]
        if len(stayed) <= len(parts) and all(map(is_same, stayed, parts)):
            return len(stayed)
    return -1


def is_same(a: Any, b: object) -> bool:
    return a is b or (type(a) is type(b) and type(a) in (int, float, str) and a == b)


def is_number(value: object) -> bool:
    return type(value) is not bool and issubclass(type(value), (Number, *ARRAYS))


def list_writes(path: Path, shot: Shot, now: Any, is_read: bool) -> Iterator[AttributeWrite]:
    """is_read: the shard has read the attribute, so a new number may build on the old one."""
    old, content = shot
    if not is_same(now, old):
        old = content if isinstance(content, ARRAYS) else old
        if is_read and is_number(old) and is_number(now):
            yield AttributeWrite("add", path, (old, now))
        elif is_read and old is MISSING and len(path) > 2 and type(now) is list:
            yield AttributeWrite("extend", path, now)  # as in a defaultdict
        elif is_read and old is MISSING and len(path) > 2 and isinstance(now, dict) and now:
            yield from list_writes(path, Shot(now, {}), now, is_read)
        else:
            builds_on = is_read and len(path) == 2 and old is not None and old is not MISSING
            yield AttributeWrite("replace" if builds_on else "set", path, now)
    elif type(now) is LongList:
        if now.appended:
            yield AttributeWrite("extend", path, list(now.appended))
    elif isinstance(content, ARRAYS):
        is_equal = ((content == now) | ((content != content) & (now != now))).all()  # noqa: PLR0124
        if not is_equal:
            yield AttributeWrite("add", path, (content, copy_small(now)))
    elif isinstance(content, dict):
        for key in {**content, **now}:
            before = content.get(key, Shot(MISSING, None))
            yield from list_writes((*path, key), before, now.get(key, MISSING), is_read)
    elif content is not None:
        yield from list_appended(path, content, now)


def list_appended(path: Path, content: Any, now: Any) -> Iterator[AttributeWrite]:
    """Is list_writes for a list or a deque. content has its earlier parts, or their number."""
    if type(now) is collections.deque:
        size = count_stayed(content, now)
    else:
        size = content if isinstance(content, int) else len(content)
        has_start = isinstance(content, int) or all(map(is_same, content, now))
        size = size if has_start and size <= len(now) else -1
    if size < 0:
        yield AttributeWrite("replace", path, copy.copy(now))
    elif len(now) > size:
        yield AttributeWrite(
            "extend", path, list(now)[size:] if type(now) is collections.deque else now[size:]
        )


def undo_writes(shot: Shot) -> Any:
    value, content = shot
    if isinstance(content, torch.Tensor):
        value.copy_(content)
    elif isinstance(content, numpy.ndarray):
        value[...] = content
    elif isinstance(content, dict):
        value.clear()
        value.update({key: undo_writes(part) for key, part in content.items()})
    elif isinstance(content, list):
        value.clear()
        value.extend(content)
    elif content is not None:
        del value[content:]
    return value


@contextlib.contextmanager
def record_writes(tracker: Tracker, reads: set[AttributeKey]) -> Iterator[list[SentWrite]]:
    """Surrounds a shard, and undoes the writes that it returns. Others, such as caches, stay."""
    owners = {n: o for n, o in tracker.list_owners(HOOKS).items() if not o.is_metric}

    def list_keys() -> list[AttributeKey]:
        return [
            AttributeKey(name, key)
            for name, owner in owners.items()
            for key in owner.list_attributes()
        ]

    shots = {key: take_shot(tracker.read_value(key)) for key in list_keys()}
    writes: list[SentWrite] = []
    try:
        yield writes
    finally:
        for key in sorted({*shots, *list_keys()}):
            shot = shots.get(key, Shot(MISSING, None))
            found = list(list_writes(tuple(key), shot, tracker.read_value(key), key in reads))
            # Outside of the state, a dtype or a device is a cache. Reporting it would also change
            # the hash of the first gradient, which a job that has begun compares.
            spelling = contextlib.nullcontext if key in tracker.kept else hide_constants
            with contextlib.suppress(Unstorable), spelling():
                writes += [simplify_write(write, tracker) for write in found]
                if found:
                    tracker.write_value(key, undo_writes(shot))


def simplify_write(write: AttributeWrite, tracker: Tracker) -> SentWrite:
    kind, path, value = write
    if kind == "extend":
        return kind, path, simplify_value(value, tracker.known)
    return kind, path, simplify_value(value, tracker.known, for_shards=type(value) is not list)


def apply_write(tracker: Tracker, write: AttributeWrite) -> None:
    kind, path, key = write.kind, write.path, write.key
    holder: Any = tracker.owners[key.owner].attributes
    for part in path[1:-1]:
        has_default = getattr(holder, "default_factory", None)
        holder = holder[part] if has_default else holder.setdefault(part, {})
    value, last = revive_value(write.value, None, key.describe()), path[-1]
    if kind == "extend":
        holder.setdefault(last, []).extend(value)
    elif kind == "add":
        old, new = value
        is_first = bool(torch.as_tensor(holder[last] == old).all())
        holder[last] = new if is_first else holder[last] + (new - old)
    elif type(value) is str and value == MISSING:
        holder.pop(last, None)
    else:
        holder[last] = value
    tracker.pending.add(key)
    tracker.noticed.add(key)
