"""Shows the number of a trainer's processes to all code but the trainers' libraries.

Each process of a job is alone for its library. A script may derive a learning rate from the number.
"""

from __future__ import annotations

import contextlib
import functools
import os
import sys
from collections.abc import Iterator
from typing import TYPE_CHECKING, Any, ClassVar

from ...core.patching import replace_attributes
from ...usercode.ownership import find_caller

if TYPE_CHECKING:
    from accelerate import Accelerator

# Modules, their classes, and the property that has the number.
PROPERTIES = {
    "transformers.training_args": ("TrainingArguments", "world_size"),
    "accelerate.accelerator": ("Accelerator", "num_processes"),
}
VARIABLES = ("WORLD_SIZE", "LOCAL_WORLD_SIZE")


class World:
    size: ClassVar[int] = 0  # 0: the user's code gets what the library says
    asked: ClassVar[set[str]] = set()  # what the user's code has read, and a launcher would change


@functools.cache
def patch_property(kind: type, name: str) -> None:
    plain = vars(kind)[name].fget

    def read(owner: object) -> object:
        return World.size if World.size > 1 and find_caller().sees_processes() else plain(owner)

    setattr(kind, name, property(read))


@functools.cache
def watch_length(kind: Any) -> None:
    plain = kind.__len__

    def count(loader: Any) -> Any:
        if not find_caller().is_library():
            World.asked.add("the length of a Trainer's DataLoader")
        return plain(loader)

    kind.__len__ = count


def patch_libraries(_: object = None) -> None:
    """Patches those that are imported."""
    for module, (kind, name) in PROPERTIES.items():
        if found := getattr(sys.modules.get(module), "__dict__", {}).get(kind):
            patch_property(found, name)
    if "accelerate.accelerator" in sys.modules and "accelerate.data_loader" in sys.modules:
        watch_length(sys.modules["accelerate.data_loader"].DataLoaderShard)


def hide_world() -> contextlib.AbstractContextManager[None]:
    """Surrounds a validation, which is one process with all data."""
    return replace_attributes(World, size=0)


def tell_library(accelerator: Accelerator, size: int) -> contextlib.AbstractContextManager[None]:
    """Surrounds a training step. transformers multiplies some losses by the number of processes."""
    told = {"num_processes": property(lambda _: size)} if size > 1 else {}
    return replace_attributes(type(accelerator), **told)


@contextlib.contextmanager
def watch_variables() -> Iterator[None]:
    """A launcher would set VARIABLES, and Accelerate would then form a group of its own."""
    kind = type(os.environ)
    plain = kind.__getitem__

    def read(environment: Any, name: str) -> object:
        if name in VARIABLES and not find_caller().is_library():
            World.asked.add(f"the variable {name}")
        return plain(environment, name)

    with replace_attributes(kind, __getitem__=read):
        yield


def note_asked(processes: int) -> list[str]:
    return [
        f"trainer reads {what}, which is that of one process, and not of {processes}; want "
        "TrainingArguments.world_size, or Lightning's trainer.world_size"
        for what in sorted(World.asked)
        if processes > 1
    ]
