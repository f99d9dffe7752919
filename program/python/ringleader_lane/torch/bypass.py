"""Adds the gradients of large parameters to the words as autograd produces them.

Such a gradient is never added to .grad, which saves three passes over its memory. But rounding is
not linear, so this is right only if nothing else in the shard adds to .grad or reads it: a second
backward pass, a hook, the program itself. So .grad is a decoy: memory without pages. The operating
system tells whether anything has touched it, and then the shards are computed again without this.
"""

from __future__ import annotations

import ctypes
import mmap
from collections.abc import Callable, Mapping
from typing import Any

import torch

from ..step.words import Words
from .bulk import CPU
from .tensors import Tensors, wrap_memory

Gradients = tuple[torch.Tensor | None, ...]


class Decoy:
    """Zeros that know whether they were read or written."""

    def __init__(self, elements: int) -> None:
        self.memory = mmap.mmap(-1, 4 * elements, mmap.MAP_PRIVATE)
        self.vector = wrap_memory(self.memory)
        pages = -(-len(self.memory) // mmap.PAGESIZE)
        self.absent, self.found = bytes(pages), ctypes.create_string_buffer(pages)
        self.mincore = ctypes.CDLL(None).mincore
        self.range = ctypes.c_void_p(self.vector.data_ptr()), ctypes.c_size_t(len(self.memory))

    def is_touched(self) -> bool:
        return bool(self.mincore(*self.range, self.found)) or self.found.raw != self.absent


class Bypass:
    def __init__(self, parameters: Tensors, views: Tensors, starts: Mapping[str, int]) -> None:
        """views have the layouts of the parameters' gradients, and starts their first elements."""
        self.parameters, self.starts = parameters, starts
        self.decoy = Decoy(max(p.numel() for p in parameters.values()))
        self.gradients = {
            name: self.decoy.vector.as_strided(p.shape, views[name].stride()).data
            for name, p in parameters.items()
        }
        self.words: Words | None = None  # set during the job's own backward pass
        self.on_taken: Callable[[str], None] = lambda _: None
        self.taken: set[str] = set()  # in this shard
        self.gathered: set[str] = set()  # whose sparse gradient stands for a dense one
        # A parameter keeps the node that accumulates its gradient only while others hold it.
        self.nodes = {name: find_accumulator(p) for name, p in parameters.items()}
        self.handles = [node.register_prehook(self.make_hook(n)) for n, node in self.nodes.items()]

    def close(self) -> None:
        for handle in self.handles:
            handle.remove()

    def make_hook(self, name: str) -> Callable[[Gradients], Gradients | None]:
        return lambda gradients: (None,) if self.take(name, gradients[0]) else None

    def take(self, name: str, gradient: torch.Tensor | None) -> bool:
        """Adds a gradient to the words, or returns False: autograd then adds it to the decoy."""
        words, like = self.words, self.gradients[name]
        if words is None or gradient is None or name in self.taken:
            return False
        if has_hooks_of_program(self.parameters[name]._post_accumulate_grad_hooks):
            return False
        if not gradient.is_sparse:
            values = lay_out_like(gradient, like)
            words.add(values.data_ptr(), self.starts[name], like.numel())
        elif name in self.gathered and gradient.is_coalesced():
            rows, values = gradient._indices().contiguous(), gradient._values().contiguous()
            at, width = self.starts[name], like.shape[1]
            words.add_rows(values.data_ptr(), at, width, rows.data_ptr(), len(values))
        else:
            return False
        self.taken.add(name)
        self.on_taken(name)
        return True


def find_accumulator(p: torch.Tensor) -> Any:
    with torch.enable_grad():
        view: Any = p.view_as(p).grad_fn
    return view.next_functions[0][0]


def has_hooks_of_program(hooks: Mapping[int, Any] | None) -> bool:
    modules = (getattr(hook, "__module__", None) or "" for hook in (hooks or {}).values())
    return any(not module.startswith("ringleader_lane.") for module in modules)


def lay_out_like(t: torch.Tensor, like: torch.Tensor) -> torch.Tensor:
    """Returns a plain tensor whose memory has the values of t in the order of like."""
    is_plain = type(t) is torch.Tensor and t.layout == torch.strided and t.dtype == torch.float32
    if is_plain and t.stride() == like.stride() and not (t.is_neg() or t._is_zerotensor()):
        return t
    return torch.empty_strided(like.shape, like.stride(), dtype=torch.float32, device=CPU).copy_(t)
