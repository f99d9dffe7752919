"""Takes what a shard writes to attributes and metrics to the update, which merges the shards."""

from __future__ import annotations

import collections
import contextlib
import copy
from collections.abc import Iterator
from numbers import Number
from typing import Any, NamedTuple

import numpy
import torch

from .codec import Unstorable, revive_value, simplify_value
from .owners import HOOKS
from .placeholders import LongList, is_placeholder
from .tracker import Key, Memory, name_key
from .values import ARRAYS, MAX_ITEMS, MAX_SENT, MISSING

Path = tuple[Any, ...]  # a Key, and then keys of dicts
Write = tuple[str, Path, Any]  # "set", "replace", "add" or "extend", the place, and the value
MAX_DEPTH = 3


class Shot(NamedTuple):
    """A value before a shard."""

    value: Any
    content: Any  # the length of a list, shots of a dict's parts, or a copy of a tensor


def take_shot(value: Any, depth: int = 0) -> Shot:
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


def copy_small(value: Any) -> Any:
    """Returns a copy of an array of numbers that a shard can send, or None."""
    if type(value) is torch.Tensor and value.numel() <= MAX_SENT and not value.requires_grad:
        return value.clone()
    is_plain = type(value) is numpy.ndarray and value.dtype.kind in "if" and value.flags.writeable
    return value.copy() if is_plain and value.size <= MAX_SENT else None


def count_stayed(before: list[Any], now: Any) -> int:
    """Returns how many of a deque's first parts were its last ones before, or -1 after a removal."""
    parts, is_full = list(now), len(now) == now.maxlen
    for dropped in range(len(before) + 1 if is_full else 1):
        stayed = before[dropped:]
        if len(stayed) <= len(parts) and all(map(is_same, stayed, parts)):
            return len(stayed)
    return -1


def is_same(a: Any, b: Any) -> bool:
    return a is b or (type(a) is type(b) and type(a) in (int, float, str) and a == b)


def is_number(value: Any) -> bool:
    return type(value) is not bool and issubclass(type(value), (Number, *ARRAYS))


def list_writes(path: Path, shot: Shot, now: Any, is_read: bool) -> Iterator[Write]:
    """is_read: the shard has read the attribute, so a new number may build on the old one."""
    old, content = shot
    if not is_same(now, old):
        old = content if isinstance(content, ARRAYS) else old
        if is_read and is_number(old) and is_number(now):
            yield "add", path, (old, now)
        elif is_read and old is MISSING and len(path) > 2 and type(now) is list:
            yield "extend", path, now  # as in a defaultdict
        elif is_read and old is MISSING and len(path) > 2 and isinstance(now, dict) and now:
            yield from list_writes(path, Shot(now, {}), now, is_read)
        else:
            builds_on = is_read and len(path) == 2 and old is not None and old is not MISSING
            yield "replace" if builds_on else "set", path, now
    elif type(now) is LongList:
        yield from [("extend", path, list(now.appended))] if now.appended else ()
    elif isinstance(content, ARRAYS):
        is_equal = ((content == now) | ((content != content) & (now != now))).all()  # noqa: PLR0124
        yield from () if is_equal else [("add", path, (content, copy_small(now)))]
    elif isinstance(content, dict):
        for key in {**content, **now}:
            before = content.get(key, Shot(MISSING, None))
            yield from list_writes((*path, key), before, now.get(key, MISSING), is_read)
    elif content is not None:
        yield from list_appended(path, content, now)


def list_appended(path: Path, content: Any, now: Any) -> Iterator[Write]:
    """Is list_writes for a list or a deque. content has its earlier parts, or their number."""
    if type(now) is collections.deque:
        size = count_stayed(content, now)
    else:
        size = content if isinstance(content, int) else len(content)
        has_start = isinstance(content, int) or all(map(is_same, content, now))
        size = size if has_start and size <= len(now) else -1
    if size < 0:
        yield "replace", path, copy.copy(now)
    elif len(now) > size:
        yield "extend", path, list(now)[size:] if type(now) is collections.deque else now[size:]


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
def record_writes(memory: Memory, reads: set[Key]) -> Iterator[list[Write]]:
    """Surrounds a shard, and undoes the writes that it returns. Others, such as caches, stay."""
    owners = {n: o for n, o in memory.list_owners(HOOKS).items() if not o.is_metric}

    def list_keys() -> list[Key]:
        return [(name, key) for name, owner in owners.items() for key in owner.list_attributes()]

    shots = {key: take_shot(memory.read_value(key)) for key in list_keys()}
    writes: list[Write] = []
    try:
        yield writes
    finally:
        for key in sorted({*shots, *list_keys()}):
            shot = shots.get(key, Shot(MISSING, None))
            found = list(list_writes(key, shot, memory.read_value(key), key in reads))
            with contextlib.suppress(Unstorable):
                writes += [simplify_write(write, memory) for write in found]
                if found:
                    memory.write_value(key, undo_writes(shot))


def simplify_write(write: Write, memory: Memory) -> Write:
    kind, path, value = write
    if kind == "extend":
        return kind, path, simplify_value(value, memory.known)
    return kind, path, simplify_value(value, memory.known, for_shards=type(value) is not list)


def apply_write(memory: Memory, write: Write) -> None:
    kind, path, value = write
    key: Key = path[0], path[1]
    holder: Any = memory.owners[key[0]].attributes
    for part in path[1:-1]:
        has_default = getattr(holder, "default_factory", None)
        holder = holder[part] if has_default else holder.setdefault(part, {})
    value, last = revive_value(value, None, name_key(key)), path[-1]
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
    memory.pending.add(key)
    memory.noticed.add(key)


def read_metric(metric: Any) -> dict[str, Any]:
    """Returns the attributes of a metric of torchmetrics. Its updates leave them as they are."""
    states = {name: getattr(metric, name) for name in metric._defaults}
    copies = {
        n: x.clone() if isinstance(x, torch.Tensor) else copy.copy(x) for n, x in states.items()
    }
    return {**vars(metric), **copies}


@contextlib.contextmanager
def lend_metrics(metrics: dict[str, Any]) -> Iterator[None]:
    """Gives a shard empty metrics."""
    saved = {name: dict(vars(metric)) for name, metric in metrics.items()}
    for metric in metrics.values():
        vars(metric).update({n: [] for n, x in metric._defaults.items() if isinstance(x, list)})
        metric.reset()
    try:
        yield
    finally:
        for name, metric in metrics.items():
            vars(metric).update(saved[name])


def list_updates(metrics: dict[str, Any]) -> dict[str, Any]:
    """Returns the states of the metrics that a shard has updated."""
    return {
        name: {key: getattr(metric, key) for key in (*metric._defaults, "_update_count")}
        for name, metric in metrics.items()
        if metric._update_count
    }


def merge_metric(metric: Any, states: dict[str, Any]) -> bool:
    """Adds the states of a shard, as the metric's forward does. Returns False if it cannot."""
    before = {name: getattr(metric, name) for name in metric._defaults}
    count = metric._update_count
    if any(
        metric._reductions[n] is None and isinstance(x, torch.Tensor) for n, x in before.items()
    ):
        return False
    vars(metric).update(states, _update_count=count + states["_update_count"], _computed=None)
    if count:
        metric._reduce_states(before)
    return True
