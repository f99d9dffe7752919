"""Lets code that asks for the GPU run without starting CUDA.

The process that opens a program forks, and its copies could not use a GPU that it has started. So
whatever a trainer or a script sends there stays on the CPU, and the job moves it later.
"""

from __future__ import annotations

import contextlib
import functools
import json
import os
from collections.abc import Callable, Iterator
from types import SimpleNamespace
from typing import Any

import torch

from ..core.patching import replace_attributes

CPU = torch.device("cpu")
PROPERTIES = ("name", "major", "minor", "total_memory", "multi_processor_count")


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


@functools.cache
def describe_gpu(query: Callable[..., object]) -> SimpleNamespace:
    """Asks a copy of this process, which may start CUDA."""
    source, sink = os.pipe()
    if not (child := os.fork()):
        try:
            found = query(0)
            os.write(sink, json.dumps({n: getattr(found, n, 0) for n in PROPERTIES}).encode())
        finally:
            os._exit(0)
    os.close(sink)
    with open(source, "rb") as answer:
        text = answer.read()
    os.waitpid(child, 0)
    if not text:
        raise RuntimeError("CUDA does not start on this machine")
    return SimpleNamespace(**json.loads(text))


def has_gpu() -> bool:
    return os.environ.get("CUDA_VISIBLE_DEVICES") != "" and torch.cuda.is_available()


@contextlib.contextmanager
def answer_for_gpu() -> Iterator[None]:
    """Answers the questions about the GPU that would start CUDA. There is one, as in a worker."""
    if not has_gpu() or torch.cuda.is_initialized():
        yield
        return
    query, load = torch.cuda.get_device_properties, torch.load

    def describe(*_: object, **__: object) -> SimpleNamespace:
        return describe_gpu(query)

    def load_on_host(file: Any, map_location: Any = None, *rest: Any, **options: Any) -> object:
        is_moved = map_location is None or is_gpu(map_location)
        return load(file, CPU if is_moved else map_location, *rest, **options)

    answers = {
        **dict.fromkeys(("set_device", "synchronize", "reset_peak_memory_stats")),
        **{"current_device": 0, "device_count": 1, "is_bf16_supported": True},
    }
    fixed = {name: lambda *_, value=value, **__: value for name, value in answers.items()}
    with (
        replace_attributes(torch.cuda, **fixed, get_device_properties=describe),
        replace_attributes(torch.cuda, mem_get_info=lambda *_: (describe().total_memory,) * 2),
        replace_attributes(torch, load=load_on_host),
    ):
        yield


def stay_on_host() -> contextlib.AbstractContextManager[object]:
    is_deferred = has_gpu() and not torch.cuda.is_initialized()
    return StayOnHost() if is_deferred else contextlib.nullcontext()


@contextlib.contextmanager
def defer_gpu() -> Iterator[None]:
    with answer_for_gpu(), stay_on_host():
        yield
