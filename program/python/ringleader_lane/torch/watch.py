"""Finds the tensors of a model that loss changes, and the line that does it."""

from __future__ import annotations

import contextlib
import linecache
import re
import sys
import traceback
from collections.abc import Callable, Collection
from types import FrameType
from typing import Any

import torch

from ..core.errors import Refused
from ..core.fingerprint import checksum, split_tensor
from ..core.memory import hash_memory, protect_memory
from .bulk import CPU
from .tensors import hash_tensors, is_dense, is_strided, list_tensors, replace_tensor

MAX_TRACED = 16 << 20  # bytes of a tensor that is hashed after each line


class Structure:
    """Tells quickly that a model has the same layers and tensors as before, in the same memory."""

    def __init__(self, network: torch.nn.Module, tensors: list[torch.Tensor]) -> None:
        self.layers, self.tensors = list(network.modules()), tensors  # keep their ids taken
        self.first = self.describe()

    def describe(self) -> list[Any]:
        found: list[Any] = [(t.data_ptr(), t.shape, t.dtype) for t in self.tensors]
        for layer in self.layers:
            for members in layer._parameters, layer._buffers, layer._modules:
                if members:
                    found += members.keys()
                    found += map(id, members.values())
            found.append(len(layer._non_persistent_buffers_set))
        return found

    def is_unchanged(self) -> bool:
        return self.describe() == self.first


class Watch:
    """Remembers the tensors of a model.

    To hash a large frozen model after each shard would be slow. So its memory is protected, and a
    write ends the process. The next process protects nothing, and hashes all.
    """

    def __init__(self, network: torch.nn.Module, device: torch.device) -> None:
        self.network, self.device = network, device
        stored, self.caches = list_tensors(network)
        self.tensors = {**stored, **self.caches}
        self.held = {name: t.detach() for name, t in self.tensors.items()}  # keeps the memory
        self.edges: dict[str, list[memoryview]] = {}  # partial pages that mprotect cannot cover
        self.counted: set[str] = set()  # tensors that are judged by PyTorch's count of writes
        self.marks: dict[str, Any] = {}
        self.structure: Structure | None = None  # of the model, when it last had no change

    def protect(self, names: Collection[str], read_only: Collection[str]) -> None:
        """Protects tensors on the CPU. The memory of those that are read_only is protected."""
        for name, t in self.held.items():
            if name in read_only:
                self.edges[name] = []
            elif name in names and all(map(is_dense, parts := split_tensor(t))):
                self.edges[name] = [
                    e for p in parts for e in protect_memory(p.data_ptr(), p.nbytes)
                ]

    def renew(self) -> None:
        """Takes the present values for the right ones."""
        self.marks = self.mark_tensors()

    def mark_tensors(self) -> dict[str, Any]:
        whole = [name for name in self.held if name not in self.edges and name not in self.counted]
        hashes = hash_tensors((self.held[name] for name in whole), self.device) if whole else []
        edges = {name: list(map(hash_memory, parts)) for name, parts in self.edges.items() if parts}
        counts = {name: self.held[name]._version for name in self.counted}
        return {**dict(zip(whole, hashes, strict=True)), **edges, **counts}

    def find_changes(self) -> dict[str, torch.Tensor | None]:
        """Returns the tensors that have other values, by name; None: it is gone.

        A buffer outside of state_dict that is new, or has another shape, is a cache and no change.
        """
        marks = self.mark_tensors()
        if marks == self.marks and self.structure and self.structure.is_unchanged():
            return {}
        stored, caches = list_tensors(self.network)
        changes: dict[str, torch.Tensor | None] = {
            name: t for name, t in stored.items() if name not in self.held
        }
        for name, held in self.held.items():
            now = stored.get(name, caches.get(name))
            if now is None or describe_form(now) != describe_form(held):
                if name not in self.caches:
                    changes[name] = now
            elif marks.get(name) != self.marks.get(name) or self.is_replaced(name, now):
                changes[name] = now
        tensors = [*stored.values(), *caches.values()]
        if not changes and all(map(is_strided, tensors)):
            self.structure = Structure(self.network, tensors)
        return changes

    def is_replaced(self, name: str, now: torch.Tensor) -> bool:
        """Tells whether other values have taken the place of a tensor."""
        held = self.held[name]
        if now is not self.tensors[name] and self.tensors[name].requires_grad:
            return True
        if list_addresses(now) == list_addresses(held):
            return False
        if not is_strided(now):
            return checksum(now) != checksum(held)
        first, second = hash_tensors([now.contiguous(), held.contiguous()], self.device)
        if first == second:  # as after LSTM.flatten_parameters
            replace_tensor(self.network, name, held)
        return first != second


def describe_form(t: torch.Tensor) -> tuple[Any, ...]:
    return t.size(0) if t.is_nested else t.shape, t.dtype, t.layout


def list_addresses(t: torch.Tensor) -> list[int]:
    return [part.data_ptr() for part in split_tensor(t)]


def find_line(
    network: torch.nn.Module, name: str, file: str, compute: Callable[[], Any]
) -> int | None:
    """Computes a loss again, and returns the line of the file after which a tensor has changed."""

    def probe() -> Any:
        stored, caches = list_tensors(network)
        t = stored.get(name, caches.get(name))
        if t is None:
            return None
        is_small = sum(part.nbytes for part in split_tensor(t)) <= MAX_TRACED
        values = hash_tensors([t.to(CPU)], CPU) if is_small else None
        return list_addresses(t), t._version, t.requires_grad, values

    before = probe()
    lines: list[int] = []  # has the line that runs
    found: list[int] = []

    def trace(frame: FrameType, event: str, _: Any) -> Any:
        if found or frame.f_code.co_filename != file:
            return None
        if lines and probe() != before:
            found.append(lines[-1])
        if event == "line":
            lines[:] = [frame.f_lineno]
        return trace

    sys.settrace(trace)
    try:
        with contextlib.suppress(Exception):
            compute()
    finally:
        sys.settrace(None)
    return found[0] if found else None


def refuse_resize(error: RuntimeError, network: torch.nn.Module, function: str) -> None:
    """Names the buffer that a function resizes in place. The memory of a state has a fixed size."""
    is_resize = "storage that is not resizable" in str(error)
    if is_resize and (name := find_named_buffer(network, error)):
        raise Refused(
            f"{function} resizes the buffer {name}, which must keep its shape; "
            "call the module once in model, so that the buffer has its final shape",
            function,
        ) from error


def find_named_buffer(network: torch.nn.Module, error: Exception) -> str:
    """Returns the buffer whose name is in the innermost line of a trace that has one, or "".

    find_line would repeat the call, and a failed resize_ may leave a shape beyond the memory.
    """
    for frame, line in reversed(list(traceback.walk_tb(error.__traceback__))):
        words = re.findall(r"\w+", linecache.getline(frame.f_code.co_filename, line))
        found = [
            (layer is not frame.f_locals.get("self"), words.index(key), f"{prefix}.{key}")
            for prefix, layer in network.named_modules()
            for key in layer._buffers
            if key in words
        ]
        if found:
            return min(found)[2].removeprefix(".")
    return ""
