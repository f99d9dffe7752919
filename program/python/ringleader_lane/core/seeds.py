"""Seeds for the generators of random numbers that a program uses without making them."""

from __future__ import annotations

import builtins
import os
import random
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager, nullcontext
from typing import Any

from .garbage import pause_collection


def seed_numpy(numpy: Any, seed: int) -> None:
    numpy.random.seed(seed & 0xFFFFFFFF)


def seed_torch(torch: Any, seed: int) -> None:
    torch.default_generator.manual_seed(seed)  # torch.manual_seed takes a millisecond
    # Only a program on a GPU sees one. Before CUDA starts, PyTorch keeps the seed for its start.
    if os.environ.get("CUDA_VISIBLE_DEVICES"):
        torch.cuda.manual_seed(seed)


# The objects that these libraries create on import stay alive, so collecting garbage meanwhile
# only costs time.
LARGE_LIBRARIES = {
    "datasets",
    "jax",
    "lightning",
    "peft",
    "pytorch_lightning",
    "sentence_transformers",
    "torch",
    "torchvision",
    "transformers",
    "trl",
}
LIBRARIES = {"numpy": seed_numpy, "torch": seed_torch}


class Seeds:
    last = 0  # that seed_libraries has got


def seed_libraries(seed: int) -> None:
    """Seeds the generators of random, and of those libraries that the program has imported."""
    Seeds.last = seed
    random.seed(seed)
    for name, seed_library in LIBRARIES.items():
        if library := sys.modules.get(name):
            seed_library(library, seed)


def save_generators(seed: int | None) -> Callable[[], None]:
    """Returns a function that gives the generators their present states again.

    Libraries that are imported later get the seed, if there is one.
    """
    states: list[tuple[Callable[[Any], None], Any]] = [(random.setstate, random.getstate())]
    if numpy := sys.modules.get("numpy"):
        states.append((numpy.random.set_state, numpy.random.get_state()))
    if torch := sys.modules.get("torch"):
        states.append((torch.set_rng_state, torch.get_rng_state()))
        if torch.cuda.is_initialized():
            states.append((torch.cuda.set_rng_state, torch.cuda.get_rng_state()))

    def restore() -> None:
        if seed is not None:
            seed_libraries(seed)
        for set_state, state in states:
            set_state(state)

    return restore


@contextmanager
def keep_generators() -> Iterator[None]:
    """Undoes what a block draws."""
    restore = save_generators(None)
    try:
        yield
    finally:
        restore()


@contextmanager
def seed_imports(seed: int, on_torch: Callable[[], None] = lambda: None) -> Iterator[None]:
    """Like seed_libraries, and also seeds a library as soon as the block has imported it.

    So random_split in dataset gives the same split on all workers. A seed that the program sets
    itself comes after the import, and holds. on_torch is called after the import of PyTorch.
    """
    plain_import = builtins.__import__

    def import_and_seed(name: str, *args: Any, **keywords: Any) -> Any:
        missing = [library for library in unseeded if library not in sys.modules]
        is_large = name.partition(".")[0] in LARGE_LIBRARIES
        # A library that is already imported may load its parts only now.
        with pause_collection() if is_large else nullcontext():
            module = plain_import(name, *args, **keywords)
        for library in missing:
            if library in unseeded and library in sys.modules:
                unseeded.remove(library)
                LIBRARIES[library](sys.modules[library], seed)
                if library == "torch":
                    on_torch()
        return module

    unseeded = set(LIBRARIES)
    seed_libraries(seed)
    builtins.__import__ = import_and_seed
    try:
        yield
    finally:
        builtins.__import__ = plain_import
