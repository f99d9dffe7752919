"""Lets code that asks for the GPU run without starting CUDA.

The process that opens a program forks, and its copies could not use a GPU that it has started. So
whatever a trainer or a script sends there stays on the CPU, and the job moves it later.
"""

from __future__ import annotations

import contextlib
import functools
import inspect
import os
from collections.abc import Callable, Iterator
from types import SimpleNamespace
from typing import Any, ClassVar

import torch

from ..core.copies import call_in_copy
from ..core.patching import replace_attributes
from ..usercode.ownership import find_caller
from ..usercode.world import World
from .bulk import CPU

PROPERTIES = ("name", "major", "minor", "total_memory", "multi_processor_count")
# transformers loads weights in other threads, unless this variable is set. They lack the mode.
ONE_THREAD = "HF_DEACTIVATE_ASYNC_LOAD"


class Deferral:
    is_active: ClassVar[bool] = False  # the stand-ins answer


def is_gpu(value: object) -> bool:
    if isinstance(value, str):
        return value.partition(":")[0] == "cuda"
    return isinstance(value, torch.device) and value.type == "cuda"


class StayOnHost(torch.overrides.TorchFunctionMode):
    """Puts the CPU in the place of the GPU in the calls of one thread."""

    def __torch_function__(
        self,
        func: Callable[..., object],
        _: object,
        args: Any = (),
        kwargs: dict[str, object] | None = None,
    ) -> object:
        keywords = dict(kwargs or {})
        if func in (torch.Tensor.cuda, torch.Tensor.pin_memory):
            return args[0]
        if func is torch.Tensor.to:
            args = [CPU if is_gpu(x) or type(x) is int else x for x in args]
        if is_gpu(keywords.get("device")) or type(keywords.get("device")) is int:
            keywords["device"] = CPU
        keywords.pop("pin_memory", None)
        return func(*args, **keywords)


def ask_driver(question: Callable[[], Any]) -> Any:
    """Asks in a copy of this process. PyTorch calls its own queries while it starts CUDA."""

    def ask() -> object:
        Deferral.is_active = False
        return question()

    return call_in_copy(ask)


@functools.cache
def describe_gpu() -> SimpleNamespace:
    def describe() -> dict[str, object]:
        found = torch.cuda.get_device_properties(0)
        return {name: getattr(found, name, 0) for name in PROPERTIES}

    return SimpleNamespace(**ask_driver(describe))


@functools.cache
def finds_gpu(visible: str | None) -> bool:
    """PyTorch counts MIG instances through the driver, and all GPUs if NVML fails."""
    return visible != "" and bool(ask_driver(torch.cuda.is_available))


def has_gpu() -> bool:
    return torch.cuda.is_initialized() or finds_gpu(os.environ.get("CUDA_VISIBLE_DEVICES"))


def make_stand_in(plain: Callable[..., object], answer: Callable[..., object]) -> object:
    """A module that is imported meanwhile may keep the stand-in, as PyTorch's compiler does."""

    @functools.wraps(plain)
    def stand_in(*arguments: object, **keywords: object) -> object:
        return (answer if Deferral.is_active else plain)(*arguments, **keywords)

    return stand_in


def count_devices() -> int:
    """Scripts take this number for that of their processes."""
    if not find_caller(depth=2).is_library():  # behind the stand-in
        World.asked.add("torch.cuda.device_count()")
    return 1


@contextlib.contextmanager
def answer_for_gpu() -> Iterator[None]:
    """Answers the questions about the GPU that would start CUDA. There is one, as in a worker."""
    if not has_gpu() or torch.cuda.is_initialized():
        yield
        return
    load = torch.load

    def load_on_host(file: Any, map_location: Any = None, *rest: Any, **options: Any) -> object:
        is_moved = map_location is None or is_gpu(map_location)
        return load(file, CPU if is_moved else map_location, *rest, **options)

    values: dict[str, object] = {
        **dict.fromkeys(("set_device", "synchronize", "reset_peak_memory_stats")),
        **dict.fromkeys(("get_rng_state", "set_rng_state", "set_rng_state_all")),
        **{"current_device": 0, "is_bf16_supported": True},
        "get_rng_state_all": [],
    }
    answers: dict[str, Callable[..., object]] = {
        **{name: lambda *_, value=value, **__: value for name, value in values.items()},
        "device_count": count_devices,
        "get_device_properties": lambda *_, **__: describe_gpu(),
        "mem_get_info": lambda *_, **__: (describe_gpu().total_memory,) * 2,
    }
    stand_ins = {n: make_stand_in(getattr(torch.cuda, n), answer) for n, answer in answers.items()}
    with contextlib.ExitStack() as block:
        block.enter_context(replace_attributes(Deferral, is_active=True))
        block.enter_context(replace_attributes(torch.cuda, **stand_ins))
        block.enter_context(replace_attributes(torch, load=make_stand_in(load, load_on_host)))
        if ONE_THREAD not in os.environ:
            os.environ[ONE_THREAD] = "1"
            block.callback(os.environ.pop, ONE_THREAD, None)
        yield


def skip_compiler() -> contextlib.AbstractContextManager[object]:
    """Nothing is compiled for the CPU while it stands in. PyTorch has stances since 2.6."""
    if Deferral.is_active and hasattr(torch.compiler, "set_stance"):
        return torch.compiler.set_stance("force_eager")  # type: ignore[no-any-return]
    return contextlib.nullcontext()


def stay_on_host() -> contextlib.AbstractContextManager[object]:
    is_deferred = has_gpu() and not torch.cuda.is_initialized()
    return StayOnHost() if is_deferred else contextlib.nullcontext()


@contextlib.contextmanager
def defer_gpu() -> Iterator[None]:
    with answer_for_gpu(), stay_on_host():
        yield


def watch_device(module: object, notes: list[str]) -> contextlib.AbstractContextManager[None]:
    """Adds a note if the user's code reads a module's device while the CPU stands in for it."""
    found = inspect.getattr_static(type(module), "device", None)
    if not Deferral.is_active or not isinstance(found, property):
        return contextlib.nullcontext()
    note = (
        "trainer reads its device in a hook of the start or in the sanity check, where it is still "
        "the CPU; a setting that depends on it differs from the library's; for that, want "
        "torch.cuda.is_available()"
    )

    def read(owner: object) -> object:
        if note not in notes and not find_caller().is_library():
            notes.append(note)
        return found.__get__(owner)

    return replace_attributes(type(module), device=found.getter(read))
