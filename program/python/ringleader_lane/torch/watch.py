"""Finds the tensors of a model that loss changes, and the line that does it."""

from __future__ import annotations

import contextlib
import functools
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
from .tensors import (
    begin_hashing,
    hash_tensors,
    is_dense,
    is_strided,
    list_tensors,
    read_layout,
    replace_tensor,
)

MAX_TRACED = 16 << 20  # bytes of a tensor that is hashed after each line


class Structure:
    """Tells quickly that a model has the same layers and tensors as before, in the same memory."""

    def __init__(self, network: torch.nn.Module) -> None:
        self.layout = read_layout(network)
        self.tensors = {**self.layout.stored, **self.layout.others}
        self.first = self.describe() if all(map(is_strided, self.tensors.values())) else None

    def describe(self) -> list[Any]:
        return [(t.data_ptr(), t.shape, t.stride(), t.dtype) for t in self.tensors.values()]

    def is_unchanged(self) -> bool:
        return self.first is not None and self.layout.is_current() and self.describe() == self.first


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
        self.read_marks: Callable[[], dict[str, Any]] = dict  # of the right values
        # The model's structure at first, and when it last had no change.
        self.first = self.structure = Structure(network)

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
        self.read_marks = functools.cache(self.mark_tensors())

    def mark_tensors(self) -> Callable[[], dict[str, Any]]:
        """Marks the present values. Only a call of the result waits for a GPU."""
        whole = [name for name in self.held if name not in self.edges and name not in self.counted]
        read_hashes = begin_hashing([self.held[name] for name in whole], self.device)
        edges = {name: list(map(hash_memory, parts)) for name, parts in self.edges.items() if parts}
        counts = {name: self.held[name]._version for name in self.counted}
        return lambda: {**dict(zip(whole, read_hashes(), strict=True)), **edges, **counts}

    def find_changes(self) -> dict[str, torch.Tensor | None]:
        """Returns the tensors that have other values, by name; None: it is gone.

        A buffer outside of state_dict that is new, or has another shape, is a cache and no change.
        """
        read_marks = self.mark_tensors()
        has_same_form = self.structure.is_unchanged()  # while the GPU computes
        before, marks = self.read_marks(), read_marks()
        if has_same_form:
            tensors, names = self.structure.tensors, () if marks == before else self.held
            return {n: tensors[n] for n in names if marks.get(n) != before.get(n) and n in tensors}
        stored, caches = list_tensors(self.network)
        changes: dict[str, torch.Tensor | None] = {
            name: t for name, t in stored.items() if name not in self.held
        }
        for name, held in self.held.items():
            now = stored.get(name, caches.get(name))
            if now is None or describe_form(now) != describe_form(held):
                if name not in self.caches:
                    changes[name] = now
            elif marks.get(name) != before.get(name) or self.is_replaced(name, now):
                changes[name] = now
        if not changes:
            self.structure = Structure(self.network)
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
