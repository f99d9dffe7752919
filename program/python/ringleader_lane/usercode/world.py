"""Shows the number of a trainer's processes to all code but the trainers' libraries.

Each process of a job is alone for its library. A script may derive a learning rate from the number.
"""

from __future__ import annotations

import contextlib
import functools
import inspect
import itertools
import os
import sys
from collections.abc import Callable, Iterator
from types import FrameType
from typing import TYPE_CHECKING, Any, ClassVar

from ..core.libraries import LIGHTNING
from ..core.patching import replace_attributes
from .ownership import RELAYS, SUPPLIERS, find_caller

if TYPE_CHECKING:
    from accelerate import Accelerator

    from ..core.functions import Functions

# Modules, their classes, and the property that has the number.
PROPERTIES = {
    "transformers.training_args": ("TrainingArguments", "world_size"),
    "accelerate.accelerator": ("Accelerator", "num_processes"),
}
# Classes with properties that have the number of the process.
RANKS = (
    *((f"{name}.trainer.trainer", "Trainer") for name in LIGHTNING),
    *((f"{name}.core.module", "LightningModule") for name in LIGHTNING),
    *((module, kind) for module, (kind, _) in PROPERTIES.items()),
)
RANK_NAMES = ("global_rank", "local_rank", "process_index", "local_process_index")
SIZES = ("world_size", "num_processes")
RANK = "its rank"
UTILITIES = "transformers.trainer_utils"
# Attributes of DDP's strategy. A script may try them with getattr, and fall back on one process.
OF_STRATEGY = (*SIZES, "parallel_devices", "distributed_sampler_kwargs")
# Further ways to learn the number, which answer for one process: modules, classes and attributes.
SINGLE = (
    *(("accelerate.state", kind, "num_processes") for kind in ("PartialState", "AcceleratorState")),
    ("transformers.trainer", "Trainer", "get_total_train_batch_size"),
    ("transformers.training_args", "TrainingArguments", "parallel_mode"),
    (UTILITIES, "", "total_processes_number"),
    *((f"{name}.trainer.trainer", "Trainer", "device_ids") for name in LIGHTNING),
    *((f"{name}.trainer.trainer", "Trainer", "distributed_sampler_kwargs") for name in LIGHTNING),
    *(
        (f"{package}.strategies.single_device", "SingleDeviceStrategy", name)
        for package, name in itertools.product(LIGHTNING, OF_STRATEGY)
    ),
)
VARIABLES = ("WORLD_SIZE", "LOCAL_WORLD_SIZE")


class World:
    size: ClassVar[int] = 0  # 0: the user's code gets what the library says
    has_group: ClassVar[bool] = False  # this is one of the real processes of debug --compare
    asked: ClassVar[set[str]] = set()  # what the user's code has read, and a launcher would change
    gatherers: ClassVar[set[str]] = set()  # the files that have asked for other processes
    notes: ClassVar[list[str]] = []  # about a script's call
    told: ClassVar[set[str]] = set()


@functools.cache
def patch_property(kind: type, name: str) -> None:
    plain = vars(kind)[name].fget

    def read(owner: object) -> object:
        return World.size if World.size > 1 and find_caller().sees_processes() else plain(owner)

    setattr(kind, name, property(read))


def find_compile_test() -> Callable[[], bool]:
    """torch.compile cannot trace find_caller."""
    return getattr(sys.modules.get("torch.compiler"), "is_compiling", lambda: False)


def forward_attribute(name: str) -> property:
    """Returns a property that behaves like a plain attribute of each instance."""

    def read(owner: object) -> object:
        if name not in vars(owner):
            raise AttributeError(name)
        return vars(owner)[name]

    return property(read, lambda owner, value: vars(owner).update({name: value}))


@functools.cache
def watch_calls(kind: type, name: str, what: str = "") -> None:
    """Records who uses a method or a property. Without what, that reaches other processes."""
    found = inspect.getattr_static(kind, name, None) or forward_attribute(name)
    plain: Any = getattr(found, "fget", found)
    is_compiling = find_compile_test()

    @functools.wraps(plain)
    def call(*arguments: object, **keywords: object) -> object:
        if not is_compiling() and not (caller := find_caller()).is_library():
            # Sentence Transformers, for example, reads the mode for every script.
            is_right = name == "parallel_mode" and caller.package in SUPPLIERS
            with contextlib.suppress(AttributeError):
                is_right |= name in SIZES and World.size in (0, plain(*arguments))
            if not is_right:
                (World.asked if what else World.gatherers).add(what or caller.describe())
        return plain(*arguments, **keywords)

    setattr(kind, name, found.getter(call) if isinstance(found, property) else call)


def patch_libraries(_: object = None) -> None:
    """Patches those that are imported."""
    for module, (kind, name) in PROPERTIES.items():
        if found := getattr(sys.modules.get(module), "__dict__", {}).get(kind):
            patch_property(found, name)
    for (module, kind), name in itertools.product(RANKS, RANK_NAMES):
        found = getattr(sys.modules.get(module), "__dict__", {}).get(kind)
        if isinstance(getattr(found, name, None), property):
            watch_calls(found, name, RANK)
    for module, kind, name in SINGLE:
        found = getattr(sys.modules.get(module), "__dict__", {}).get(kind)
        found = found if kind else sys.modules.get(module)
        if found and (name in OF_STRATEGY or hasattr(found, name)):
            watch_calls(found, name, f"{kind or module}.{name}")
    watch_variables()
    if "accelerate.accelerator" in sys.modules and "accelerate.data_loader" in sys.modules:
        loader = sys.modules["accelerate.data_loader"].DataLoaderShard
        watch_calls(loader, "__len__", "the length of a Trainer's DataLoader")
        for name in "gather", "gather_for_metrics", "reduce":
            watch_calls(sys.modules["accelerate.accelerator"].Accelerator, name)
    if groups := getattr(sys.modules.get("torch.distributed.distributed_c10d"), "_World", None):
        watch_calls(groups, "default_pg")  # is behind is_initialized, and each collective


def hide_world() -> contextlib.AbstractContextManager[None]:
    """Surrounds a validation, which is one process with all data."""
    return replace_attributes(World, size=0, gatherers=set())


def tell_library(accelerator: Accelerator, size: int) -> contextlib.AbstractContextManager[None]:
    """Surrounds a training step. transformers multiplies some losses by the number of processes."""
    told = {"num_processes": property(lambda _: size)} if size > 1 else {}
    return replace_attributes(type(accelerator), **told)


def list_copied(frame: FrameType) -> list[str]:
    """Returns the VARIABLES that a function names, if it reads PATH only to copy the environment.

    Reads of the copy cannot be watched, and most copies are merely passed to a subprocess.
    """
    while frame.f_globals.get("__name__") in RELAYS and frame.f_back:
        frame = frame.f_back
    named = frame.f_code.co_consts
    return [name for name in VARIABLES if name in named and "PATH" not in named]


@functools.cache
def watch_variables() -> None:
    """A launcher would set VARIABLES, and Accelerate would then form a group of its own."""
    kind: Any = type(os.environ)
    plain, is_compiling = kind.__getitem__, find_compile_test()

    def read(environment: Any, name: str) -> object:
        if name in VARIABLES and not is_compiling() and not find_caller().is_library():
            World.asked.add(f"the variable {name}")
        elif name == "PATH" and not is_compiling() and not find_caller().is_library():
            World.asked.update(f"the variable {n}" for n in list_copied(sys._getframe(1)))
        return plain(environment, name)

    kind.__getitem__ = read


def take_notes(processes: int) -> list[str]:
    """Returns those that this process has not told yet."""
    notes = [
        f"trainer reads {what}, which is that of one process, and not of {processes}; want "
        "TrainingArguments.world_size, or Lightning's trainer.world_size"
        for what in sorted(World.asked - {RANK})
    ] + [
        f"trainer asks torch.distributed in {file}, and finds one process, not {processes}; a loss "
        "that gathers negatives sees only its own batch; for that, want a program with joint_loss"
        for file in sorted(World.gatherers)
    ]
    if RANK in World.asked:
        notes.append(
            f"trainer reads its rank, which is 0 for all {processes} processes; a seed, a loss or a "
            "choice of data that depends on it differs from torchrun's, unlike a DistributedSampler"
        )
    new = [text for text in World.notes + notes * (processes > 1) if text not in World.told]
    World.told.update(new)
    return new


@contextlib.contextmanager
def tell_questions(functions: Functions) -> Iterator[None]:
    """Surrounds shards. The preflight misses a question that first comes after a warm-up."""
    yield
    if World.asked or World.gatherers:
        for text in take_notes(World.size):
            functions.tell_note(text)
