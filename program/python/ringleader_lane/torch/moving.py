"""Lets a program that was written for a CPU compute on a GPU: moves batches and stray tensors."""

from __future__ import annotations

import copy
import dataclasses
import functools
import inspect
import warnings
from collections.abc import Callable, Iterator, Mapping, MutableMapping
from contextlib import ExitStack, contextmanager
from typing import Any

import torch
from torch.nn import functional
from torch.optim.optimizer import (
    register_optimizer_step_post_hook,
    register_optimizer_step_pre_hook,
)
from torch.utils._pytree import tree_leaves, tree_map_only

from ..core.dynamo import without_dynamo
from .bulk import CPU
from .private import find_top_mode, has_step_hooks

READERS = (torch.Tensor.numpy, torch.Tensor.__array__)  # of the host's memory
# These want sizes in their second argument on the host. Some crash without a check.
SIZED: set[Any] = {torch._pack_padded_sequence, torch._pad_packed_sequence, torch.lstm, torch.gru}
SIZED |= {torch.rnn_tanh, torch.rnn_relu, torch.tensor_split, torch.Tensor.tensor_split}
NORMS = (functional.batch_norm, functional.instance_norm)  # write their running statistics
IN_PLACE = {f"__i{op}__" for op in ("add", "sub", "mul", "truediv", "floordiv", "mod", "pow")}
IN_PLACE |= {"__iand__", "__ior__", "__ixor__", "__ilshift__", "__irshift__", "__setitem__"}

# PyTorch has this function since 2.3.
is_compiling = getattr(getattr(torch, "compiler", None), "is_compiling", lambda: False)


def move_batch(value: Any, device: torch.device, outer: tuple[int, ...] = ()) -> Any:
    """Returns a batch with its tensors on a device. A part without tensors stays the same object.

    outer has the ids of the parts that hold this one.
    """
    if id(value) in outer or inspect.isclass(value) or inspect.ismodule(value):
        return value
    if type(value) is torch.Tensor:  # CUDA has read pageable memory when the call returns
        return value.to(device, non_blocking=True)
    if callable(getattr(type(value), "to", None)):  # a subclass, or a batch of a library
        return value.to(device)
    parts = list_parts(value)
    moved = {key: move_batch(part, device, (*outer, id(value))) for key, part in parts.items()}
    if all(moved[key] is part for key, part in parts.items()):
        return value
    return replace_parts(value, moved)


def replace_parts(value: Any, moved: dict[Any, Any]) -> Any:
    """Returns a copy of a value with other parts."""
    if isinstance(value, tuple) and hasattr(value, "_fields"):  # a namedtuple
        return type(value)(*moved.values())
    if isinstance(value, (list, tuple)):
        return type(value)(moved.values())
    if isinstance(value, Mapping) and not isinstance(value, MutableMapping):
        return moved
    twin = copy.copy(value)
    for key, part in moved.items():
        if isinstance(twin, MutableMapping):
            twin[key] = part
        else:
            object.__setattr__(twin, key, part)  # a dataclass may be frozen
    return twin


def list_parts(value: Any) -> dict[Any, Any]:
    """Returns the items of a container, or the attributes of an object that has its own tensors."""
    if isinstance(value, Mapping):
        return dict(value.items())
    if isinstance(value, (list, tuple)):
        return dict(enumerate(value))
    if dataclasses.is_dataclass(value):
        names = [field.name for field in dataclasses.fields(value)]
    else:
        slots = (getattr(kind, "__slots__", ()) for kind in type(value).__mro__)
        names = [n for some in slots for n in ([some] if isinstance(some, str) else some)]
    parts = {name: getattr(value, name) for name in names if hasattr(value, name)}
    parts = {name: part for name, part in parts.items() if not name.startswith("__")}
    return {} if callable(value) else parts | getattr(value, "__dict__", {})


class MoveStrays(torch.overrides.TorchFunctionMode):
    """Repeats an operator that refuses a mix of devices, with all its tensors on one device.

    So a program can use global tensors, and evaluate makes tensors and random numbers on the CPU,
    as dataset does. An operator that accepts its arguments runs as in plain PyTorch.
    """

    def __init__(self, device: torch.device, trains: bool = False) -> None:
        """trains: an array of a GPU's tensor is read-only, since a write would not reach it."""
        super().__init__()
        self.device, self.trains = device, trains
        self.has_moved = False

    def __torch_function__(self, func: Any, _: Any, args: Any = (), kwargs: Any = None) -> Any:
        keywords = kwargs or {}
        if is_compiling():
            return func(*args, **keywords)
        if func in SIZED and (sized := move_sizes(func, args)) is not args:
            args, self.has_moved = sized, True
        try:
            return func(*args, **keywords)
        except (RuntimeError, TypeError):
            device = without_dynamo(self.choose_device)(func, args, keywords)
            if device is None:
                raise
        return without_dynamo(self.repeat_on)(device, func, args, keywords)

    def repeat_on(
        self, device: torch.device, func: Callable[..., Any], args: Any, keywords: dict[str, Any]
    ) -> Any:
        self.has_moved = True
        args, keywords = tree_map_only(torch.Tensor, lambda t: t.to(device), (args, keywords))
        args = move_sizes(func, args)
        if func in READERS and self.trains:
            array = func(*args, **keywords)
            array.flags.writeable = False
            return array
        if list_devices((args, keywords)) or "generator" not in keywords:
            return func(*args, **keywords)
        wanted = keywords.get("device") or device  # of a new tensor, which a generator fills
        return func(*args, **{**keywords, "device": device}).to(wanted)

    def choose_device(
        self, func: Callable[..., Any], args: Any, keywords: dict[str, Any]
    ) -> torch.device | None:
        """Returns where to repeat a call that has failed, or None if devices were not the cause."""
        kinds, generator = list_devices((args, keywords)), keywords.get("generator")
        if func in READERS:
            return CPU if "cuda" in kinds else None
        if generator is not None and not kinds:
            kinds = {torch.device(keywords.get("device") or torch.empty(0).device).type}
        if generator is not None:
            kinds.add(generator.device.type)
        if kinds != {"cpu", "cuda"}:
            return None
        anchor = find_anchor(func, args, keywords)
        if isinstance(anchor, torch.Tensor):
            return anchor.device
        return self.device if generator is None else generator.device


class MoveInLoss(MoveStrays):
    """Has a type of its own because Dynamo keeps a graph for each stack of modes, but not for each
    default type. A function that evaluate calls too would otherwise reuse the wrong graph.
    """


@contextmanager
def compute_on(device: torch.device) -> Iterator[None]:
    """Makes new tensors on a GPU, and moves those of the host where an operator needs that.

    It takes two modes, and serves the runs that began without the correction GPU_DEFAULT.
    """
    with device, MoveStrays(device, trains=True):
        yield


@contextmanager
def default_to_gpu() -> Iterator[None]:
    """Makes new tensors on the GPU. Unlike `with device`, it costs an operator nothing."""
    silence_deprecation()
    with ExitStack() as undo:
        # A mode turns off this shortcut of frozen layers, which must not give other bits.
        if attention := getattr(torch.backends, "mha", None):  # since PyTorch 2.3
            undo.callback(attention.set_fastpath_enabled, attention.get_fastpath_enabled())
            attention.set_fastpath_enabled(False)
        # The compiler's caches on disk do not know the default type.
        config: Any = getattr(torch.compiler, "config", None)
        if (tag := getattr(config, "cache_key_tag", None)) is not None:
            undo.callback(setattr, config, "cache_key_tag", tag)
            config.cache_key_tag = f"{tag} default_to_gpu"
        set_default_type("torch.cuda.FloatTensor")
        undo.callback(set_default_type, "torch.FloatTensor")
        yield


def set_default_type(name: str) -> None:
    """Changes only the default's device."""
    dtype = torch.get_default_dtype()
    torch.set_default_tensor_type(name)
    torch.set_default_dtype(dtype)


@functools.cache
def silence_deprecation() -> None:
    """The first call of a process recommends set_default_device, which is a mode."""
    with warnings.catch_warnings():
        warnings.simplefilter("ignore")
        set_default_type("torch.FloatTensor")


@contextmanager
def move_in_update(device: torch.device) -> Iterator[None]:
    """Enters MoveStrays, and leaves it while one of PyTorch's own optimizers steps.

    Such a step has nothing to move, and reads attributes of each parameter many times.
    """
    mode, active = MoveStrays(device, trains=True), ExitStack()
    stepping: list[object] = []  # the optimizer for which the mode is left

    def call_closure(closure: Callable[[], Any]) -> Any:
        with mode:
            return closure()

    def leave(optimizer: Any, args: Any, keywords: dict[str, Any]) -> Any:
        if is_compiling() or find_top_mode() is not mode or has_step_hooks(optimizer):
            return None
        if not type(optimizer).__module__.startswith("torch.optim."):
            return None
        stepping.append(optimizer)
        active.close()
        closure = keywords.get("closure", args[1] if len(args) > 1 else None)
        return args[:1], {"closure": functools.partial(call_closure, closure)} if closure else {}

    def enter(optimizer: Any, *_: Any) -> None:
        if stepping and stepping[0] is optimizer:
            stepping.clear()
            active.enter_context(mode)

    with active, register_optimizer_step_pre_hook(leave), register_optimizer_step_post_hook(enter):
        active.enter_context(mode)
        yield


@contextmanager
def leave_mode() -> Iterator[None]:
    """Spares a block the cost of MoveStrays. It must not mix devices."""
    mode: Any = find_top_mode()
    if not issubclass(type(mode), MoveStrays):
        yield
        return
    mode.__exit__(None, None, None)
    try:
        yield
    finally:
        mode.__enter__()


def move_sizes(func: Callable[..., Any], args: Any) -> Any:
    """Returns the arguments of a call, with those sizes on the host that it reads there."""
    sizes = args[1] if len(args) > 1 and func in SIZED else None
    if isinstance(sizes, torch.Tensor) and sizes.dtype == torch.int64 and sizes.is_cuda:
        return (args[0], sizes.cpu(), *args[2:])
    return args


def list_devices(values: Any) -> set[str]:
    return {t.device.type for t in tree_leaves(values) if isinstance(t, torch.Tensor)}


def find_anchor(func: Callable[..., Any], args: Any, keywords: dict[str, Any]) -> Any:
    """Returns the tensor that must stay where it is: the call writes to it, or takes a view."""
    name = getattr(func, "__name__", "")
    if keywords.get("out") is not None:
        return tree_leaves(keywords["out"])[0]
    if func in NORMS:
        return keywords.get("running_mean", args[1] if len(args) > 1 else None)
    writes = name in IN_PLACE or (name.endswith("_") and not name.endswith("__"))
    return tree_leaves(args[0])[0] if args and (writes or name == "__getitem__") else None
