"""Applies the seed of seed_everything again before setup, as Lightning's DDP does."""

from __future__ import annotations

import contextlib
import pickle
import random
from collections.abc import Callable, Iterator
from types import ModuleType
from typing import Any, NamedTuple

import numpy
import torch

from ...core.corrections import SETUP_SEED, Corrections
from ...core.patching import replace_attributes
from ...usercode.ownership import PACKAGE, find_caller
from . import private


class Generator(NamedTuple):
    """A global generator of random numbers."""

    owner: ModuleType
    getter: str
    setter: str

    def read_state(self) -> Any:
        return getattr(self.owner, self.getter)()

    def write_state(self, state: object) -> None:
        getattr(self.owner, self.setter)(state)


GENERATORS = (
    Generator(random, "getstate", "setstate"),
    Generator(numpy.random, "get_state", "set_state"),
    Generator(torch, "get_rng_state", "set_rng_state"),
)


def is_same_state(*states: Any) -> bool:
    plain = (s.numpy().tobytes() if isinstance(s, torch.Tensor) else s for s in states)
    return len(set(map(pickle.dumps, plain))) == 1


def uses_ddp(library: ModuleType, arguments: dict[str, Any], processes: int) -> bool:
    strategy = arguments.get("strategy")
    is_named = isinstance(strategy, str) and strategy.startswith("ddp")
    return processes > 1 or is_named or isinstance(strategy, library.strategies.DDPStrategy)


@contextlib.contextmanager
def seed_again(library: ModuleType) -> Iterator[None]:
    """Surrounds setup and the creation of the loaders, and finds out whether the seed matters.

    A generator from which the block draws nothing gets its earlier state back. So a program that
    draws nothing there is the same with and without the correction.
    """
    before = {generator: generator.read_state() for generator in GENERATORS}
    private.reset_seed(library)
    seeded = {generator: generator.read_state() for generator in GENERATORS}
    moved = [g for g in GENERATORS if not is_same_state(before[g], seeded[g])]
    is_applied = SETUP_SEED in Corrections.applied
    if not is_applied:
        for generator in moved:
            generator.write_state(before[generator])
    first = seeded if is_applied else before
    with watch_rewinding(moved) as rewound:
        yield
    for generator in moved:
        if generator in rewound or not is_same_state(generator.read_state(), first[generator]):
            Corrections.relevant.add(SETUP_SEED)
        else:
            generator.write_state(before[generator])


@contextlib.contextmanager
def watch_rewinding(generators: list[Generator]) -> Iterator[set[Generator]]:
    """Yields a set that gets the generators whose draws are undone, as by torch.random.fork_rng."""
    rewound: set[Generator] = set()

    def watch_setter(generator: Generator) -> Callable[[object], None]:
        plain = getattr(generator.owner, generator.setter)

        def set_state(state: object) -> None:
            is_own = find_caller().package == PACKAGE
            if not is_own and not is_same_state(generator.read_state(), state):
                rewound.add(generator)
            plain(state)

        return set_state

    with contextlib.ExitStack() as patches:
        for generator in generators:
            setter = {generator.setter: watch_setter(generator)}
            patches.enter_context(replace_attributes(generator.owner, **setter))
        yield rewound
