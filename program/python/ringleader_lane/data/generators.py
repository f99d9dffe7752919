"""Seeds a data set's own generators of random numbers, such as those of Albumentations."""

from __future__ import annotations

import contextlib
import hashlib
import pickle
import random
import sys
from collections.abc import Callable, Collection, Iterator
from typing import Any, TypeVar

from ..core.corrections import OWN_GENERATORS, needs_correction
from ..core.fingerprint import fingerprint
from ..core.seeds import Seeds, save_generators
from .holdings import list_held

T = TypeVar("T")


class OwnGenerators:
    """Each generator's seed follows from that of the global ones, and from its place.

    Generators that began in the same state share the first one's place, so a pipeline for images
    and one for their masks still draw alike. The state itself cannot be used, since an unseeded
    generator has another one in each process.
    """

    def __init__(self, **roots: object) -> None:
        self.places: list[tuple[Any, str]] = []
        first_places: dict[str, str] = {}  # by state
        for place, value in list_held(roots):
            if is_own_generator(value) and needs_correction(OWN_GENERATORS):
                unique = f"{place} {len(first_places)}"
                state = fingerprint(read_state(value))
                self.places.append((value, first_places.setdefault(state, unique)))
        self.undrawn = {generator for generator, _ in self.places}  # in this process

    def read_seeded(self, read: Callable[[], T]) -> T:
        """Discards a read that is the first to draw from a generator, and repeats it with a seed.

        That draw may set something up for good, such as a shuffled order. It must come from the
        generator's own state, because each process begins with another shard.
        """
        while self.undrawn:
            restore_global = save_generators(None)
            before = {generator: spell_state(generator) for generator in self.undrawn}
            with self.lend_seeds(spared=self.undrawn):
                result = read()
                drawn = {g for g, state in before.items() if spell_state(g) != state}
            if not drawn:
                return result
            self.undrawn -= drawn
            restore_global()
        with self.lend_seeds():
            return read()

    @contextlib.contextmanager
    def lend_seeds(self, spared: Collection[object] = ()) -> Iterator[None]:
        """Gives the generators their states back afterwards.

        Other code that draws from one thus never depends on which process has read a batch.
        """
        states = [read_state(generator) for generator, _ in self.places]
        for generator, place in self.places:
            if generator not in spared:
                digest = hashlib.sha256(f"{Seeds.last} {place}".encode()).digest()
                seed_generator(generator, int.from_bytes(digest[:8], "little"))
        try:
            yield
        finally:
            for (generator, _), state in zip(self.places, states, strict=True):
                write_state(generator, state)


def is_own_generator(value: Any) -> bool:
    """Is false for the global generators, which seed_libraries seeds."""
    kind, numpy, torch = type(value), sys.modules.get("numpy.random"), sys.modules.get("torch")
    if issubclass(kind, random.Random):
        return kind is not random.SystemRandom and value is not vars(random)["_inst"]
    if numpy and issubclass(kind, (numpy.Generator, numpy.RandomState)):
        return value is not numpy.mtrand._rand
    return bool(torch and kind is torch.Generator and value is not torch.default_generator)


def read_state(generator: Any) -> Any:
    if isinstance(generator, random.Random):
        return generator.getstate()
    if hasattr(generator, "bit_generator"):
        return generator.bit_generator.state
    return generator.get_state()


def spell_state(generator: Any) -> bytes:
    state = read_state(generator)
    return pickle.dumps(state.numpy() if hasattr(state, "numpy") else state)


def write_state(generator: Any, state: Any) -> None:
    if isinstance(generator, random.Random):
        generator.setstate(state)
    elif hasattr(generator, "bit_generator"):
        generator.bit_generator.state = state
    else:
        generator.set_state(state)


def seed_generator(generator: Any, seed: int) -> None:
    if hasattr(generator, "bit_generator"):
        generator.bit_generator.state = type(generator.bit_generator)(seed).state
    elif hasattr(generator, "manual_seed"):
        generator.manual_seed(seed)
    else:
        generator.seed(seed if isinstance(generator, random.Random) else seed & 0xFFFFFFFF)
