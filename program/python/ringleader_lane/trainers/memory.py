"""The attributes that hooks change. They become a part of the job's state.

An attribute that still has the value with which the training began needs no storing, since each
process has it from the opening.
"""

from __future__ import annotations

import argparse
import contextlib
import functools
import sys
from collections.abc import Collection, Iterable, Iterator
from types import FunctionType, MethodType, ModuleType, SimpleNamespace
from typing import Any, NamedTuple

import torch

from ..runtime.errors import MODULE
from ..state.tensorfile import OPTIMIZER
from .clocks import is_users_file
from .placeholders import Placeholder, is_placeholder
from .values import (
    LOST,
    MISSING,
    SCALARS,
    STATE,
    Codec,
    Unstorable,
    describe_value,
    has_state,
    revive_value,
    simplify_value,
)

Key = tuple[str, str]  # the names of an owner and of its attribute

PREFIX = OPTIMIZER + "trainer"  # of the arrays in a checkpoint; see shareModel in state.go
OF_MODULE = frozenset(vars(torch.nn.Module()))
MAX_DEPTH, MAX_LISTED = 4, 16
FUNCTIONS = FunctionType, MethodType, functools.partial

# Kinds of owners. A forward pass may leave caches in a layer, and reading may do so in the others.
HOOKS, LAYER, DATA, GLOBALS = "hooks", "layer", "data", "globals"


class Owner(NamedTuple):
    value: Any
    kind: str
    skipped: Collection[str]  # attributes that the library or the adapter manages

    def list_attributes(self) -> dict[str, Any]:
        attributes = vars(self.value)
        if is_metric(self.value):
            return {name: attributes[name] for name in (*self.value._defaults, "_update_count")}
        names = (n for n in attributes if n not in self.skipped and not n.startswith("__"))
        return {name: attributes[name] for name in names}


def is_metric(value: Any) -> bool:
    return issubclass(type(value), getattr(sys.modules.get("torchmetrics"), "Metric", ()))


def is_users_class(kind: type) -> bool:
    file = getattr(sys.modules.get(kind.__module__), "__file__", None)
    is_ours = kind.__module__.startswith("ringleader_lane.")
    return kind.__module__ == MODULE or (bool(file) and is_users_file(str(file)) and not is_ours)


def has_own_attributes(value: Any) -> bool:
    """Tells whether hooks may change what is inside an object, which is no module of PyTorch."""
    kind = type(value)
    if issubclass(kind, (type, FunctionType, ModuleType, dict)) or is_placeholder(value):
        return False
    if issubclass(kind, (torch.nn.Module, torch.Tensor)) or not hasattr(value, "__dict__"):
        return is_metric(value)
    plain = SimpleNamespace, argparse.Namespace, torch.utils.data.Dataset
    return issubclass(kind, plain) or is_users_class(kind)


class Memory:
    def __init__(self) -> None:
        self.owners: dict[str, Owner] = {}
        self.known: set[int] = set()  # ids of the owners, and of what the state has in other ways
        self.seen: dict[Key, Any] = {}  # describe_value at the last scan
        self.first: dict[Key, Any] = {}  # the objects with state_dict that each process has
        self.functions: dict[Key, Any] = {}  # that each process has
        self.pending: set[Key] = set()  # changed, and not kept yet
        self.kept: set[Key] = set()

    def add_owner(
        self, name: str, value: Any, kind: str, skipped: Collection[str] = (), depth: int = 0
    ) -> None:
        """Adds an object, and the user's objects that it holds."""
        if id(value) in self.known or not hasattr(value, "__dict__"):
            return
        self.known.add(id(value))
        while name in self.owners:
            name += "'"
        skipped = {*skipped, *(OF_MODULE if isinstance(value, torch.nn.Module) else ())}
        owner = self.owners[name] = Owner(value, HOOKS if is_metric(value) else kind, skipped)
        for key, held in owner.list_attributes().items() if depth < MAX_DEPTH else ():
            is_short = type(held) in (list, tuple) and len(held) <= MAX_LISTED
            for inner in filter(has_own_attributes, held if is_short else [held]):
                self.add_owner(f"{name}.{key}", inner, kind, (), depth + 1)

    def list_owners(self, *kinds: str) -> dict[str, Owner]:
        return {name: o for name, o in self.owners.items() if not kinds or o.kind in kinds}

    def read_value(self, key: Key) -> Any:
        return vars(self.owners[key[0]].value).get(key[1], MISSING)

    def read_scalars(self, kind: str) -> dict[Key, Any]:
        """Returns the attributes that are plain numbers."""
        return {
            (name, attribute): value
            for name, owner in self.list_owners(kind).items()
            if not is_metric(owner.value)
            for attribute, value in owner.list_attributes().items()
            if type(value) in (bool, int, float)
        }

    def write_value(self, key: Key, value: Any) -> None:
        owner = self.owners[key[0]].value
        if value is MISSING:
            vars(owner).pop(key[1], None)
        else:
            vars(owner)[key[1]] = value
        if is_metric(owner):
            owner._computed = None

    def scan(self, *kinds: str) -> set[Key]:
        """Returns the attributes that have changed since the last scan, unless they are kept."""
        owners = self.list_owners(*kinds)
        now = {
            (name, attribute): describe_value(value, self.known)
            for name, owner in owners.items()
            for attribute, value in owner.list_attributes().items()
            if (name, attribute) not in self.kept
        }
        gone = {key for key in self.seen.keys() - now.keys() - self.kept if key[0] in owners}
        changed = {key for key, text in now.items() if self.seen.get(key, MISSING) != text}
        for key in gone:
            del self.seen[key]
        self.seen.update(now)
        return changed | gone

    def begin(self) -> None:
        """Takes the present values for those that each process has."""
        self.scan()
        self.first = {key: v for key in self.seen if has_state(v := self.read_value(key))}
        self.functions = {k: v for k in self.seen if type(v := self.read_value(k)) in FUNCTIONS}

    def collect_changes(self) -> None:
        """A function that was taken away and put back is no change."""
        self.pending |= self.scan()
        self.pending -= {key for key, f in self.functions.items() if self.read_value(key) is f}

    def forget_caches(self) -> None:
        """Follows batches. A layer in which only single numbers have changed has no cache."""
        changed = self.scan(LAYER, DATA, GLOBALS)
        caching = {key[0] for key in changed if type(self.read_value(key)) not in SCALARS}
        layers = self.list_owners(LAYER).keys() - caching
        self.pending |= {key for key in changed if key[0] in layers}

    def keep_changes(self) -> None:
        self.kept |= self.pending
        self.pending = set()

    def read_kept(self, codec: Codec, for_shards: bool = False) -> list[Any]:
        """Returns JSON with the values of the kept attributes."""
        return [[*key, self.encode_value(key, codec, for_shards)] for key in sorted(self.kept)]

    def encode_value(self, key: Key, codec: Codec, for_shards: bool) -> Any:
        value = self.read_value(key)
        if key in self.first and value is self.first[key]:
            value = {STATE: value.state_dict()}
        try:
            return codec.encode(simplify_value(value, self.known, for_shards), name_array(key))
        except Unstorable:
            return LOST

    def write_kept(
        self, entries: Iterable[Any], codec: Codec, restored: Collection[str] = ()
    ) -> None:
        """Undoes read_kept. restored names the owners that have loaded a state of their own."""
        for name, attribute, tree in entries:
            if name not in self.owners:  # a fork may have other callbacks
                continue
            key = name, attribute
            self.kept.add(key)
            if tree == MISSING:
                self.write_value(key, MISSING)
            elif tree != LOST or name not in restored:
                old = self.first.get(key, self.read_value(key))
                self.write_value(key, revive_value(codec.decode(tree), old, name_key(key)))

    @contextlib.contextmanager
    def watch_reads(self) -> Iterator[set[Key]]:
        """Collects the attributes of the owners of hooks that are read before they are assigned."""
        owners = {n: o for n, o in self.list_owners(HOOKS).items() if not is_metric(o.value)}
        before = {id(o.value): (name, o.list_attributes()) for name, o in owners.items()}
        reads: set[Key] = set()

        def get_attribute(owner: Any, attribute: str) -> Any:
            name, values = before.get(id(owner), ("", {}))
            now = object.__getattribute__(owner, "__dict__").get(attribute, MISSING)
            if (
                name
                and now is values.get(attribute, MISSING)
                and attribute not in owners[name].skipped
            ):
                reads.add((name, attribute))
            return object.__getattribute__(owner, attribute)

        kinds: set[Any] = {type(o.value) for o in owners.values()}
        kinds = {k for k in kinds if k.__getattribute__ is object.__getattribute__}
        for kind in kinds:
            kind.__getattribute__ = get_attribute
        try:
            yield reads
        finally:
            for kind in kinds:
                del kind.__getattribute__


def name_key(key: Key) -> str:
    return ".".join(key).replace(" .", " ")


def name_array(key: Key) -> str:
    return f"{PREFIX}/{name_key(key)}"


def hide_value(key: Key) -> Placeholder:
    return Placeholder(
        f"{name_key(key)}, which the training sets in each shard, and which stays there; want "
        "training_step to log or return it, or a buffer"
    )
