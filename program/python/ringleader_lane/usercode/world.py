"""Shows the number of a trainer's processes to all code but the trainers' libraries.

Each process of a job is alone for its library. A script may derive a learning rate from the number.
"""

from __future__ import annotations

import abc
import contextlib
import functools
import inspect
import itertools
import os
import sys
from collections.abc import Callable, Iterator
from types import ModuleType
from typing import TYPE_CHECKING, Any, ClassVar

from ..core.corrections import REAL_PROCESSES, WORLD_SIZE, needs_correction
from ..core.libraries import LIGHTNING
from ..core.objections import add_objection
from ..core.patching import identify, rebind_functions, replace_attributes
from ..core.signatures import read_signature
from ..core.versions import read_minor
from .guards import keeps_fallback
from .ownership import (
    RELAYS,
    SUPPLIERS,
    SourceLine,
    find_caller_of,
    find_calling_line,
    find_site,
    is_installed,
    is_users_module,
    read_variables,
)
from .stored import stored
from .variables import list_named

if TYPE_CHECKING:
    from accelerate import Accelerator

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
# Those of SINGLE that only runs with the correction REAL_PROCESSES get answered.
LATER = (
    "Trainer.device_ids",
    "Trainer.distributed_sampler_kwargs",
    "Trainer.get_total_train_batch_size",
    "TrainingArguments.parallel_mode",
)
# Modules of Lightning, and their classes of which DDP's strategy is an instance, unlike a job's.
PARALLEL = ("strategies.parallel", "ParallelStrategy"), ("strategies.ddp", "DDPStrategy")
# Functions of torch.distributed that need a group, but no values from its other processes.
C10D = "torch.distributed.distributed_c10d"
GROUPLESS = ("barrier", "get_rank", "get_world_size")
# Those that do, and for which replicas.py stands in.
REPLICATED = (
    *("all_reduce", "reduce", "broadcast", "broadcast_object_list", "gather", "gather_object"),
    *("all_gather", "all_gather_into_tensor", "all_gather_object"),
)
SAMPLER = "torch/utils/data/distributed.py"  # DistributedSampler asks for its caller
VARIABLES = ("WORLD_SIZE", "LOCAL_WORLD_SIZE")
VARIABLE_READS = frozenset(f"the variable {name}" for name in VARIABLES)  # in World.asked
RANK_VARIABLES = ("RANK", "LOCAL_RANK")
# Accelerate's collectives, which the methods of an Accelerator call too.
OPERATIONS = "accelerate.utils.operations"
COLLECTIVES = ("gather", "gather_object", "reduce", "broadcast", "broadcast_object_list")


class World:
    size: ClassVar[int] = 0  # 0: the user's code gets what the library says
    hidden: ClassVar[int] = 0  # the size while a validation hides it
    is_in_hook: ClassVar[bool] = False  # between two steps
    examples: ClassVar[int] = 0  # of a step
    has_group: ClassVar[bool] = False  # this is one of the real processes of debug --compare
    has_answered: ClassVar[bool] = False  # the user's code has got a launcher's variable
    # The size that answers_size has given, or 0. The code may remember it where size is hidden.
    remembered: ClassVar[int] = 0
    asked: ClassVar[set[str]] = set()  # what the user's code has read, and a launcher would change
    ranks: ClassVar[set[str]] = set()  # the lines that have read the rank
    # The calls that have asked for other processes, by stack: a file to name, or "" for none.
    sites: ClassVar[dict[str, str]] = {}
    settled: ClassVar[set[str]] = set()  # the stacks that the preflight measures or names
    notes: ClassVar[list[str]] = []  # about a script's call
    told: ClassVar[set[str]] = set()


@functools.cache
def patch_property(kind: type, name: str) -> None:
    plain = vars(kind)[name].fget

    def read(owner: object) -> object:
        is_told = World.size > 1 and not find_calling_line().origin.is_library()
        return World.size if is_told else plain(owner)

    setattr(kind, name, property(read))


def find_compile_test() -> Callable[[], bool]:
    """torch.compile cannot trace find_calling_line."""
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
    """Records who uses a method or a property. Without what, that gives the rank."""
    found = inspect.getattr_static(kind, name, None) or forward_attribute(name)
    plain: Any = getattr(found, "fget", found)
    is_compiling = find_compile_test()

    @functools.wraps(plain)
    def call(*arguments: object, **keywords: object) -> object:
        if not is_compiling() and not (line := find_calling_line()).origin.is_library():
            # Sentence Transformers, for example, reads the mode for every script.
            is_right = name == "parallel_mode" and line.origin.package in SUPPLIERS
            with contextlib.suppress(AttributeError):
                is_right |= name in SIZES and World.size in (0, plain(*arguments))
            if not is_right and what and answers_size(line, is_later=what in LATER):
                return express_size(name, plain, *arguments, **keywords)
            if not is_right:
                record_read(line, what)
        return plain(*arguments, **keywords)

    setattr(kind, name, found.getter(call) if isinstance(found, property) else call)


def answers_size(line: SourceLine, is_later: bool = False) -> bool:
    """Tells whether a line gets the number of processes where its library would say 1.

    The public packages that supply models and trackers stay alone, since they would go on to use a
    group.
    """
    if World.size < 2 or World.has_group or line.origin.package in SUPPLIERS:
        return False
    was_answered = needs_correction(WORLD_SIZE) and not is_later
    if not needs_correction(REAL_PROCESSES) and not was_answered:
        return False
    World.remembered = World.size
    return True


def express_size(name: str, plain: Callable[..., Any], *arguments: Any, **keywords: Any) -> object:
    """Returns what an attribute of SINGLE is in the first of several processes."""
    size = World.remembered
    if name == "parallel_devices":
        return [arguments[0].root_device] * size
    if name == "device_ids":
        return list(range(size))
    if name == "distributed_sampler_kwargs":
        return {"num_replicas": size, "rank": 0}
    if name == "get_total_train_batch_size":
        return plain(*arguments, **keywords) * size
    if name == "parallel_mode":
        return type(plain(*arguments)).DISTRIBUTED
    return size


def record_read(line: SourceLine, what: str = "") -> None:
    """Without what, the line has read a rank."""
    if what:
        World.asked.add(what)
    else:
        World.ranks.add(line.describe())


@functools.cache
def watch_local_rank(arguments: Any) -> None:
    """Before version 5, TrainingArguments store the rank in this field."""
    if read_minor(sys.modules["transformers"].__version__) < [5]:
        arguments.local_rank = forward_attribute("local_rank")
        watch_calls(arguments, "local_rank")


class WatchedStrategy(abc.ABCMeta):
    """The metaclass of PARALLEL. A script may divide its batch size only for such a strategy.

    A job's strategy passes for a parallel one, whose attributes SINGLE has. It cannot pass for
    DDP's, because code would then look for the model inside of DDP's wrapper.
    """

    def __instancecheck__(cls, instance: object) -> bool:
        is_instance = super().__instancecheck__(instance)
        is_parallel = any(cls.__name__ == kind for _, kind in PARALLEL)
        is_strategy = any(c.__name__ == "SingleDeviceStrategy" for c in type(instance).__mro__)
        if is_parallel and is_strategy and not is_instance and not find_compile_test()():
            line = find_calling_line()
            if line.origin.is_library():
                return False
            if cls.__name__ == "ParallelStrategy" and answers_size(line):
                return True
            if cls.__name__ == "DDPStrategy" and answers_size(line, is_later=True):
                reason = f"trainer finds no DDPStrategy in {line.describe()}, unlike under torchrun"
                remedy = "test for ParallelStrategy, or read trainer.world_size"
                add_objection("one-process:DDPStrategy", "trainer", reason, remedy)
            else:
                record_read(line, "the class of trainer.strategy")
        return is_instance


@functools.cache
def answer_without_group(name: str) -> None:
    """Lets a function of torch.distributed answer for the first process, instead of failing.

    Under torchrun the trainer's library forms a group, so scripts call these without asking.
    """
    c10d = sys.modules[C10D]
    plain = getattr(c10d, name)

    def answer(line: SourceLine, *arguments: object, **keywords: object) -> object:
        size = World.size or World.remembered
        if name == "get_rank":
            record_read(line)
            return 0
        if name in GROUPLESS:
            return size if name == "get_world_size" else None
        from .replicas import call_alone, judge_call

        signature = read_signature(plain)
        is_in_step = World.size and not World.is_in_hook and not stored.is_loading
        if is_in_step:  # the preflight measures its effect
            World.sites[find_site().stack] = line.origin.describe()
        elif found := judge_call(name, signature.bind(*arguments, **keywords), line, size):
            kind, reason, remedy = found
            if needs_correction(REAL_PROCESSES):
                add_objection(kind, "trainer", reason, remedy)
            elif (note := f"{reason}; {remedy}") not in World.notes:  # the run began without it
                World.notes.append(note)
        return call_alone(name, signature, size, *arguments, **keywords)

    @functools.wraps(plain)
    def call(*arguments: object, **keywords: object) -> object:
        if World.remembered and not World.size:  # in a validation, or after a script's training
            line = find_calling_line()
            if not line.origin.is_library():
                return answer(line, *arguments, **keywords)
        sites = dict(World.sites)
        try:
            return getattr(c10d, name)(*arguments, **keywords)
        except (ValueError, RuntimeError):
            line = find_calling_line()
            is_sampler = line.origin.path.endswith(SAMPLER) and World.remembered > 0
            if (line.origin.is_library() and not is_sampler) or c10d.is_initialized():
                raise
            has_answer = World.size > 1 and (name in GROUPLESS or World.remembered > 0)
            if not is_sampler and (not has_answer or keeps_fallback()):
                World.sites[find_site().stack] = line.origin.describe()
                raise
        World.sites = sites
        if is_sampler:
            return 0 if name == "get_rank" else World.size or 1
        return answer(line, *arguments, **keywords)

    setattr(sys.modules["torch.distributed"], name, call)
    for module in list(sys.modules.values()):  # the program may have imported it by name
        if read_variables(module).get(name) is plain and is_users_module(module):
            setattr(module, name, call)


@functools.cache
def watch_group(kind: type) -> None:
    """Records who uses the default process group, as is_initialized and each collective do."""
    found = inspect.getattr_static(kind, "default_pg")
    is_compiling = find_compile_test()

    def read(owner: object) -> object:
        if not is_compiling():
            line = find_calling_line()
            is_named = not line.origin.is_library()
            if is_named or World.size > 1:
                World.sites[find_site().stack] = line.origin.describe() if is_named else ""
        return found.fget(owner)

    setattr(kind, "default_pg", found.getter(read))  # noqa: B010


@functools.cache
def watch_collectives(module: ModuleType) -> None:
    """Records who calls Accelerate's collectives. They return the value of a single process."""
    is_compiling = find_compile_test()

    def watch(plain: Callable[..., object], name: str) -> object:
        @functools.wraps(plain)
        def call(*arguments: object, **keywords: object) -> object:
            if not is_compiling():
                site = find_site()
                origin = site.line.origin
                # Outside of a step, all processes of a job have the first one's value anyway.
                is_named = not origin.is_library() and not name.startswith("broadcast")
                World.sites[site.stack] = origin.describe() if is_named else ""
            return plain(*arguments, **keywords)

        return call

    functions = {name: getattr(module, name) for name in COLLECTIVES}
    rebind_functions({identify(plain): watch(plain, name) for name, plain in functions.items()})


@functools.cache
def share_training_loaders(kind: type[Accelerator]) -> None:
    """Gives the first process's batches to user code that calls get_train_dataloader."""
    plain = kind.prepare_data_loader

    @functools.wraps(plain)
    def prepare(accelerator: Accelerator, *arguments: Any, **keywords: Any) -> object:
        line = find_caller_of("get_train_dataloader")
        is_shared = line and not line.origin.is_library() and answers_size(line, is_later=True)
        with tell_library(accelerator, World.remembered if is_shared else 1):
            return plain(accelerator, *arguments, **keywords)

    kind.prepare_data_loader = prepare


def patch_libraries(_: object = None) -> None:
    """Patches those that are imported."""
    for module, (kind, name) in PROPERTIES.items():
        if found := getattr(sys.modules.get(module), "__dict__", {}).get(kind):
            patch_property(found, name)
            if kind == "TrainingArguments":
                watch_local_rank(found)
    for (module, kind), name in itertools.product(RANKS, RANK_NAMES):
        found = getattr(sys.modules.get(module), "__dict__", {}).get(kind)
        if isinstance(getattr(found, name, None), property):
            watch_calls(found, name)
    for module, kind, name in SINGLE:
        found = getattr(sys.modules.get(module), "__dict__", {}).get(kind)
        found = found if kind else sys.modules.get(module)
        if found and (name in OF_STRATEGY or hasattr(found, name)):
            watch_calls(found, name, f"{kind or module}.{name}")
    for package, (module, kind) in itertools.product(LIGHTNING, PARALLEL):
        found = getattr(sys.modules.get(f"{package}.{module}"), kind, None)
        if type(found) is abc.ABCMeta:
            found.__class__ = WatchedStrategy
    watch_variables()
    if found := getattr(sys.modules.get("accelerate.accelerator"), "Accelerator", None):
        share_training_loaders(found)
        watch_collectives(sys.modules[OPERATIONS])
    if groups := getattr(sys.modules.get(C10D), "_World", None):
        watch_group(groups)
        for name in GROUPLESS + REPLICATED:
            answer_without_group(name)


def hide_world() -> contextlib.AbstractContextManager[None]:
    """Surrounds a validation, which is one process with all data.

    Code that got another number would score only the first process's share, or scale a total that
    is complete already.
    """
    return replace_attributes(World, size=0, hidden=World.size or World.hidden, sites={})


def tell_library(accelerator: Accelerator, size: int) -> contextlib.AbstractContextManager[None]:
    """Surrounds a training step. transformers multiplies some losses by the number of processes."""
    told = {"num_processes": property(lambda _: size)} if size > 1 else {}
    return replace_attributes(type(accelerator), **told)


@functools.cache
def watch_variables() -> None:
    """Answers for VARIABLES. If they were really set, Accelerate would form a group of its own."""
    kind: Any = type(os.environ)
    plain, list_plain, is_compiling = kind.__getitem__, kind.__iter__, find_compile_test()

    def is_missing(environment: Any, name: str) -> bool:
        return name not in list_plain(environment)

    def read(environment: Any, name: str) -> object:
        if name not in VARIABLES + RANK_VARIABLES or is_compiling():
            return plain(environment, name)
        line, caller = find_calling_line(), sys._getframe(1)
        if line.origin.is_library():
            return plain(environment, name)
        # Code that was written for a launcher may index the environment, also in a validation.
        size = World.size or World.hidden or World.remembered
        is_needed = size > 1 and caller.f_globals.get("__name__") not in RELAYS
        is_needed = is_needed and is_missing(environment, name)
        is_needed = is_needed and (World.has_answered or needs_correction(REAL_PROCESSES))
        if is_needed:  # it will go on as under that launcher
            World.has_answered, World.remembered = True, size
        if name in RANK_VARIABLES:
            # Installed packages read these to choose a device, or to find out who logs.
            if not is_installed(line.origin.path):
                record_read(line)
            if is_needed:
                return "0"
        elif (
            is_missing(environment, name) and caller.f_code.co_name != "pop" and answers_size(line)
        ):
            World.has_answered = True
            return str(World.remembered)
        elif is_needed:
            return str(size)
        else:
            record_read(line, f"the variable {name}")
        return plain(environment, name)

    def list_names(environment: Any) -> Iterator[str]:
        """Reads of a copy cannot be watched, so it has the VARIABLES that its function names."""
        names = list(list_plain(environment))
        for name in () if is_compiling() else list_named(VARIABLES):
            if name in names or (line := find_calling_line()).origin.is_library():
                continue
            if answers_size(line, is_later=True):
                names.append(name)
            else:
                record_read(line, f"the variable {name}")
        return iter(names)

    kind.__getitem__, kind.__iter__ = read, list_names
