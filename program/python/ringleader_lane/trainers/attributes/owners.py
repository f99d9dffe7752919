"""The objects in which hooks may remember something, and the access to their attributes."""

from __future__ import annotations

import argparse
import contextlib
import functools
import io
import json
import logging
import random
import threading
from collections.abc import Callable, Collection, Iterator, MutableMapping
from types import FunctionType, MemberDescriptorType, MethodType, ModuleType, SimpleNamespace
from typing import Any

import numpy
import torch

from ...usercode.lazyimports import complete_imports_of
from ...usercode.ownership import is_pythons, is_users_class
from .metrics import is_metric, list_states
from .placeholders import is_placeholder

OF_MODULE = frozenset(vars(torch.nn.Module()))
MAX_LISTED = 64  # parts of a list or a dict in which objects are looked for

# Kinds of owners. A forward pass may leave caches in a layer, and reading may do so in the others.
HOOKS, LAYER, DATA, GLOBALS = "hooks", "layer", "data", "globals"

GENERATORS = random.Random, numpy.random.Generator, numpy.random.RandomState, torch.Generator
RESOURCES = (
    *(io.IOBase, logging.Logger, torch.utils.hooks.RemovableHandle),
    *(threading.Thread, type(threading.Lock()), type(threading.RLock())),
)

# The objects of these packages belong to the trainer's loop, or each call sets them anew.
MANAGED = (
    *("accelerate.", "lightning.", "pytorch_lightning.", "lightning_fabric.", "torch.optim."),
    *("torch.utils.data.dataloader.", "transformers.trainer", "transformers.tokenization"),
    *("tokenizers.", "ringleader_lane."),
)

Place = tuple[Callable[[], Any], Callable[[Any], None]]  # reads a value, and writes it


class Places(MutableMapping[str, Any]):
    """Is vars for an object that has values outside of its __dict__, which is others."""

    def __init__(self, places: dict[str, Place], others: dict[str, object]) -> None:
        self.places, self.others = places, others

    def __getitem__(self, name: str) -> object:
        try:
            return self.places[name][0]() if name in self.places else self.others[name]
        except (AttributeError, ValueError):  # of an empty slot, and of an empty cell
            raise KeyError(name) from None

    def __setitem__(self, name: str, value: object) -> None:
        if name in self.places:
            self.places[name][1](value)
        else:
            self.others[name] = value

    def __delitem__(self, name: str) -> None:
        if name in self.places:
            self[name] = None
        else:
            del self.others[name]

    def __iter__(self) -> Iterator[str]:
        return (name for name in (*self.places, *self.others) if name in self)

    def __len__(self) -> int:
        return sum(1 for _ in self)


class ClassAttributes(MutableMapping[str, Any]):
    """Is vars for a class, whose own cannot be written."""

    def __init__(self, kind: type) -> None:
        self.kind = kind

    def __getitem__(self, name: str) -> object:
        return vars(self.kind)[name]

    def __setitem__(self, name: str, value: object) -> None:
        setattr(self.kind, name, value)

    def __delitem__(self, name: str) -> None:
        delattr(self.kind, name)

    def __iter__(self) -> Iterator[str]:
        return iter(vars(self.kind))

    def __len__(self) -> int:
        return len(vars(self.kind))


def place_attribute(holder: object, name: str) -> Place:
    write = functools.partial(object.__setattr__, holder, name)  # also if it is frozen
    return functools.partial(getattr, holder, name), write


def place_variables(function: FunctionType) -> dict[str, Place]:
    """Returns the closure of a function, and defaults that it can change."""
    cells = zip(function.__code__.co_freevars, function.__closure__ or (), strict=True)
    places = {name: place_attribute(cell, "cell_contents") for name, cell in cells}
    if any(isinstance(value, (list, dict, set)) for value in function.__defaults__ or ()):
        places["defaults"] = place_attribute(function, "__defaults__")
    return {name: place for name, place in places.items() if not name.startswith("__")}


def place_state(generator: Any) -> Place:
    """The state is a text, since some have numbers of 128 bits."""

    def read() -> str:
        if isinstance(generator, random.Random):
            state = generator.getstate()
        elif isinstance(generator, numpy.random.Generator):
            state = generator.bit_generator.state  # type: ignore[assignment]
        else:
            state = generator.get_state()
        return json.dumps(state, default=lambda array: array.tolist())

    def write(text: str) -> None:
        state = json.loads(text)
        if isinstance(generator, random.Random):
            generator.setstate((state[0], tuple(state[1]), state[2]))
        elif isinstance(generator, numpy.random.Generator):
            generator.bit_generator.state = state
        elif isinstance(generator, numpy.random.RandomState):
            generator.set_state(tuple(state))
        else:
            generator.set_state(torch.tensor(state, dtype=torch.uint8))

    return read, write


def open_attributes(value: Any) -> MutableMapping[str, object]:
    kind = type(value)
    if issubclass(kind, type):
        return ClassAttributes(value)
    if kind is FunctionType:
        return Places(places, vars(value)) if (places := place_variables(value)) else vars(value)
    if kind in GENERATORS:
        return Places({"state": place_state(value)}, {})
    with contextlib.suppress(TypeError):
        return vars(value)  # type: ignore[no-any-return]
    members = (pair for base in kind.__mro__ for pair in vars(base).items())
    slots = [name for name, member in members if type(member) is MemberDescriptorType]
    return Places({name: place_attribute(value, name) for name in slots}, {})


class Owner:
    def __init__(self, value: Any, kind: str, skipped: Collection[str] = ()) -> None:
        """skipped are attributes that the library or the adapter manages."""
        if type(value) is ModuleType:  # an installed one may have become the user's only now
            complete_imports_of(value)
        self.value, self.is_metric = value, is_metric(value)
        self.kind = HOOKS if self.is_metric else kind
        self.skipped = {*skipped, *(OF_MODULE if isinstance(value, torch.nn.Module) else ())}
        self.attributes = open_attributes(value)

    def list_attributes(self) -> dict[str, object]:
        if self.is_metric:
            return {n: self.attributes[n] for n in list_states(self.value)}
        skipped = self.skipped
        return {n: x for n, x in self.attributes.items() if n not in skipped and n[:2] != "__"}

    def list_held(self) -> Iterator[tuple[str, object]]:
        """Yields what the attributes refer to, each with the rest of its name."""
        for name, value in self.list_attributes().items():
            yield from unpack_value(f".{name}", value, levels=2)


def unpack_value(name: str, value: Any, levels: int) -> Iterator[tuple[str, object]]:
    kind, parts = type(value), []
    if kind is MethodType:
        parts = [("", value.__self__)]
    elif kind is functools.partial:
        parts = [("", value.func), (".args", value.args), (".keywords", value.keywords)]
    elif issubclass(kind, (list, tuple, dict)) and len(value) <= MAX_LISTED:
        pairs = enumerate(value.items() if isinstance(value, dict) else enumerate(value))
        parts = [(f"[{key if type(key) is str else at!r}]", x) for at, (key, x) in pairs]
    else:
        yield name, value
    if levels:
        for suffix, part in parts:
            yield from unpack_value(name + suffix, part, levels - 1)


def is_users_object(value: object) -> bool:
    """Tells whether the attributes of an object are the user's. A layer is added by its name."""
    kind = type(value)
    if issubclass(kind, (torch.nn.Module, torch.Tensor)):
        return is_metric(value)
    plain = SimpleNamespace, argparse.Namespace, torch.utils.data.Dataset
    is_code = issubclass(kind, (type, FunctionType, ModuleType))
    # A subclass of a library's class has that library's attributes.
    is_own = is_users_class(kind) and all(is_users_class(k) or is_pythons(k) for k in kind.__mro__)
    return not is_code and (issubclass(kind, plain) or is_own)


def is_resource(value: object) -> bool:
    """Tells whether a library's object is a way to the outside, such as a writer or a bar."""
    kind = type(value)
    if issubclass(kind, RESOURCES):
        return True
    if is_users_class(kind) or hasattr(kind, "__getitem__") or hasattr(kind, "__next__"):
        return False
    held = vars(value).values() if "__dict__" in dir(kind) else ()
    return hasattr(kind, "close") or any(issubclass(type(x), RESOURCES) for x in held)


def is_left_alone(value: object) -> bool:
    """Tells whether a library's object is a resource, or a part of the trainer's loop."""
    if is_placeholder(value) or is_resource(value):
        return True
    is_managed = any(f"{base.__module__}.".startswith(MANAGED) for base in type(value).__mro__)
    return is_managed and not is_users_class(type(value))


def is_plain_foreign(value: object) -> bool:
    """Tells whether a library's object is just its attributes, as a config or a transform is."""
    kind = type(value)
    if kind in GENERATORS:
        return True
    if is_pythons(kind) or issubclass(kind, (type, torch.nn.Module, torch.Tensor)):
        return False
    # With one of these methods, a class says that its state is something else.
    methods = "__getstate__", "__reduce__", "__reduce_ex__", "state_dict"
    is_plain = all(getattr(kind, name, None) is getattr(object, name, None) for name in methods)
    return is_plain and "__dict__" in dir(kind) and not is_left_alone(value)
