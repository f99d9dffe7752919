"""The attributes that hooks change. They become a part of the job's state.

An attribute that still has the value with which the training began needs no storing, since each
process has it from the opening.
"""

from __future__ import annotations

import contextlib
import enum
import functools
import math
import operator
from collections.abc import Collection, Iterable, Iterator
from types import FunctionType, MethodType
from typing import TYPE_CHECKING, Any, NamedTuple

import torch

from ...core.tensorfile import OPTIMIZER
from .codec import LOST, PRIVATE, STATE, Codec, Unstorable, read_state, revive_value, simplify_value
from .constants import spell_constant
from .metrics import forget_result, is_metric
from .object_names import add_name, list_tensors_in, locate_tensors, name_object
from .owners import DATA, GENERATORS, GLOBALS, HOOKS, LAYER, Owner
from .values import ARRAYS, MAX_SENT, MISSING, SCALARS, describe_value, has_state

if TYPE_CHECKING:
    from torchmetrics import Metric


PREFIX = OPTIMIZER + "trainer"  # of the arrays in a checkpoint; see shareModel in state.go
FUNCTIONS = FunctionType, MethodType, functools.partial


class AttributeKey(NamedTuple):
    """Checkpoints store both names, so neither may change."""

    owner: str
    name: str

    def describe(self) -> str:
        return ".".join(self).replace(" .", " ")


class Listing:
    """The attributes of an owner. Most are scalars, which stay the same objects from scan to scan."""

    def __init__(self, name: str, owner: Owner) -> None:
        listed = owner.list_attributes()
        self.owner, self.names = owner, list(owner.attributes)
        self.scalars = {n: x for n, x in listed.items() if type(x) in SCALARS}
        self.described = {
            AttributeKey(name, n): describe_value(x, ()) for n, x in self.scalars.items()
        }
        self.others = [AttributeKey(name, n) for n in listed if n not in self.scalars]

    def is_current(self, owner: Owner) -> bool:
        if owner is not self.owner or owner.is_metric or list(owner.attributes) != self.names:
            return False
        values = map(owner.attributes.__getitem__, self.scalars)
        return all(map(operator.is_, values, self.scalars.values()))


class Tracker:
    def __init__(self) -> None:
        self.owners: dict[str, Owner] = {}
        self.known: set[int] = set()  # ids of the owners, and of what the state has in other ways
        self.seen: dict[AttributeKey, object] = {}  # describe_value at the last scan
        self.listings: dict[str, Listing] = {}  # by owner, at the last scan
        self.first: dict[AttributeKey, object] = {}  # of the beginning; see is_lasting
        self.functions: dict[AttributeKey, object] = {}  # that each process has
        self.foreign: set[str] = set()  # the owners that are objects of libraries
        self.given: set[AttributeKey] = set()  # their attributes that had a value at the beginning
        self.noticed: set[AttributeKey] = set()  # a scan has seen them change
        self.pending: set[AttributeKey] = set()  # changed, and not kept yet
        self.kept: set[AttributeKey] = set()
        self.installed: set[str] = set()  # the owners that belong to installed packages
        self.private: set[AttributeKey] = set()  # kept, but each process has its own value

    def add_owner(self, name: str, value: object, kind: str, skipped: Collection[str] = ()) -> str:
        """Returns the name that the object gets, or "" if it needs none."""
        if id(value) in self.known or type(value) in (*SCALARS, list, tuple, dict, MethodType):
            return ""
        self.known.add(id(value))
        while name in self.owners:
            name += "'"
        self.owners[name] = Owner(value, kind, skipped)
        add_name(name, value)
        return name

    def add_tensors(self, network: torch.nn.Module) -> None:
        """The state has their values anyway. A hook may give a parameter an attribute."""
        for name, p in network.named_parameters(prefix="model"):
            self.add_owner(name, p, LAYER)
        for name, buffer in network.named_buffers(prefix="model"):
            self.known.add(id(buffer))
            add_name(name, buffer)

    def adopt_metrics(self, layers: Iterable[tuple[str, torch.nn.Module]]) -> None:
        """Follows hooks that put a new metric in the place of an old one."""
        for name, layer in layers:
            if is_metric(layer) and name in self.owners and self.owners[name].value is not layer:
                self.known.discard(id(self.owners[name].value))
                self.known.add(id(layer))
                self.owners[name] = Owner(layer, HOOKS)
                add_name(name, layer)

    def list_owners(self, *kinds: str) -> dict[str, Owner]:
        return {name: o for name, o in self.owners.items() if not kinds or o.kind in kinds}

    def list_metrics(self) -> dict[str, Metric]:
        return {name: owner.value for name, owner in self.owners.items() if owner.is_metric}

    def read_value(self, key: AttributeKey) -> object:
        return self.owners[key.owner].attributes.get(key.name, MISSING)

    def read_scalars(self, kind: str) -> dict[AttributeKey, object]:
        """Returns the attributes that are plain numbers."""
        return {
            AttributeKey(name, attribute): value
            for name, owner in self.list_owners(kind).items()
            if not owner.is_metric
            for attribute, value in owner.list_attributes().items()
            if type(value) in (bool, int, float)
        }

    def write_value(self, key: AttributeKey, value: object) -> None:
        owner = self.owners[key.owner]
        if value is MISSING:
            owner.attributes.pop(key.name, None)
        else:
            owner.attributes[key.name] = value
        if owner.is_metric:
            forget_result(owner.value)

    def scan(self, *kinds: str) -> set[AttributeKey]:
        """Returns the attributes that have changed since the last scan, unless they are kept."""
        now: dict[AttributeKey, object] = {}  # without the scalars of current listings
        listed: set[AttributeKey] = set()  # by the listings that are outdated
        for name, owner in self.list_owners(*kinds).items():
            listing = self.listings.get(name)
            if not (listing and listing.is_current(owner)):
                listed.update(*(listing.described, listing.others) if listing else ())
                listing = self.listings[name] = Listing(name, owner)
                now.update(listing.described)
            for key in listing.others:
                if key not in self.kept:
                    now[key] = describe_value(owner.attributes[key.name], self.known)
        for key in self.kept:
            now.pop(key, None)
        gone = listed - now.keys() - self.kept
        changed = {key for key, text in now.items() if self.seen.get(key, MISSING) != text}
        for key in gone:
            del self.seen[key]
        self.seen.update(now)
        self.noticed |= changed | gone
        return changed | gone

    def begin(self) -> None:
        """Takes the present values for those that each process has."""
        self.scan()
        self.noticed = set()
        foreign = (key for key in self.seen if key.owner in self.foreign)
        self.given = {key for key in foreign if self.read_value(key) is not None}
        self.first = {key: v for key in self.seen if is_lasting(v := self.read_value(key))}
        self.functions = {k: v for k in self.seen if type(v := self.read_value(k)) in FUNCTIONS}

    def collect_changes(self) -> None:
        """A function that was taken away and put back is no change."""
        self.pending |= {key for key in self.scan() if not self.is_lazy(key)}
        self.pending -= {key for key, f in self.functions.items() if self.read_value(key) is f}

    def is_lazy(self, key: AttributeKey) -> bool:
        """Tells whether a library has made an object at its first use, as each process will."""
        if key.owner not in self.foreign or key in self.given:
            return False
        try:
            simplify_value(self.read_value(key), self.known)
        except Unstorable:
            return True
        return False

    def forget_caches(self, keeps_lists: bool) -> None:
        """Follows batches. A generator, or a layer with only new single numbers, has no cache.

        keeps_lists: nor is a global list one, or a mode: see holds_mode.
        """
        changed = self.scan(LAYER, DATA, GLOBALS)
        caching = {key.owner for key in changed if type(self.read_value(key)) not in SCALARS}
        lasting = self.list_owners(LAYER).keys() - caching
        lasting |= {name for name in self.foreign if type(self.owners[name].value) in GENERATORS}
        self.pending |= {key for key in changed if key.owner in lasting}
        if keeps_lists:
            self.pending |= {key for key in changed if self.holds_mode(key)}
        variables = self.list_owners(GLOBALS).keys() - self.foreign if keeps_lists else ()
        self.pending |= {
            k for k in changed if k.owner in variables and type(self.read_value(k)) is list
        }

    def holds_mode(self, key: AttributeKey) -> bool:
        """Tells whether a layer has a library's enum there, which train and eval may switch."""
        value = self.read_value(key)
        if self.owners[key.owner].kind != LAYER or not issubclass(type(value), enum.Enum):
            return False
        return not name_object(value) and bool(spell_constant(value))

    @contextlib.contextmanager
    def hold_modes(self) -> Iterator[None]:
        """Surrounds a training step that only some processes make. It may call train."""
        keys = filter(self.holds_mode, self.kept | self.pending)
        modes = {key: self.read_value(key) for key in keys}
        yield
        for key, mode in modes.items():
            self.write_value(key, mode)

    def keep_changes(self) -> None:
        self.kept |= self.pending
        self.pending = set()

    def list_lost(self, keys: Iterable[AttributeKey]) -> list[AttributeKey]:
        """Returns those that a checkpoint cannot store."""
        return [key for key in sorted(keys) if self.simplify_attribute(key, False) is LOST]

    def copy_views(self, begin: int, end: int) -> None:
        """Gives the kept tensors that lie between two addresses memory of their own."""
        for t in (t for key in self.kept for t in list_tensors_in(self.read_value(key))):
            if begin <= t.data_ptr() < end:
                t.data = t.detach().clone()

    def read_kept(self, codec: Codec, for_shards: bool = False) -> list[object]:
        """Returns JSON with the values of the kept attributes."""
        if self.kept and not for_shards:
            locate_tensors()
        return [[*key, self.encode_value(key, codec, for_shards)] for key in sorted(self.kept)]

    def simplify_attribute(self, key: AttributeKey, for_shards: bool) -> object:
        if key in self.private:
            return LOST if for_shards else PRIVATE
        value = self.read_value(key)
        if key in self.first and value is self.first[key]:
            value = {STATE: read_state(value)}
        try:
            return simplify_value(value, self.known, for_shards)
        except Unstorable:
            return LOST

    def encode_value(self, key: AttributeKey, codec: Codec, for_shards: bool) -> object:
        try:
            return codec.encode(self.simplify_attribute(key, for_shards), name_array(key))
        except Unstorable:
            return LOST

    def write_kept(
        self, entries: Iterable[Any], codec: Codec, restored: Collection[str] = ()
    ) -> None:
        """Undoes read_kept. restored names the owners that have loaded a state of their own."""
        for name, attribute, tree in entries:
            if name not in self.owners:  # a fork may have other callbacks
                continue
            key = AttributeKey(name, attribute)
            self.kept.add(key)
            self.noticed.add(key)
            if tree == PRIVATE:
                self.private.add(key)
            elif tree == MISSING:
                self.write_value(key, MISSING)
            elif tree != LOST or name not in restored:
                old = self.first.get(key, self.read_value(key))
                self.write_value(key, revive_value(codec.decode(tree), old, key.describe()))

    @contextlib.contextmanager
    def watch_reads(self) -> Iterator[set[AttributeKey]]:
        """Collects the attributes of the owners of hooks that are read before they are assigned."""
        owners = {n: o for n, o in self.list_owners(HOOKS).items() if not o.is_metric}
        owners = {n: o for n, o in owners.items() if type(o.attributes) is dict}
        before = {id(o.value): (name, o.list_attributes()) for name, o in owners.items()}
        reads: set[AttributeKey] = set()

        def get_attribute(owner: object, attribute: str) -> Any:
            name, values = before.get(id(owner), ("", {}))
            now = object.__getattribute__(owner, "__dict__").get(attribute, MISSING)
            if (
                name
                and now is values.get(attribute, MISSING)
                and attribute not in owners[name].skipped
            ):
                reads.add(AttributeKey(name, attribute))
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


def is_lasting(value: Any) -> bool:
    """Tells whether a value can take another content. A large array is not held for that."""
    return has_state(value) or (type(value) in ARRAYS and math.prod(value.shape) <= MAX_SENT)


def name_array(key: AttributeKey) -> str:
    return f"{PREFIX}/{key.describe()}"
