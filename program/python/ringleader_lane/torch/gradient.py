"""The gradient of a PyTorch program, and its sum on a GPU."""

from __future__ import annotations

import itertools
import mmap
from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager, suppress
from typing import Any

import torch

from ..step.gradient import Gradient
from ..step.words import BLOCK, LARGE, OneByOne, Range, Words, lay_out
from .bypass import Bypass
from .lookups import gather_lookups
from .tensors import CPU, Tensors, dense_strides, wrap_memory

CHUNK = 1 << 16  # blocks that are converted at a time, so that temporary tensors stay small


def lay_out_dense(parameters: Tensors, tables: Collection[str]) -> dict[str, int]:
    """Returns the elements of each parameter in the vector. A table has none."""
    return lay_out({name: 0 if name in tables else p.numel() for name, p in parameters.items()})


class TorchGradient(Gradient):
    """A vector with the gradients of some parameters, in the worker's memory or on a GPU."""

    def __init__(self, device: torch.device, is_padded: bool) -> None:
        """is_padded: the vector is that of a program with its own optimizer. It has whole blocks,
        and each gradient the memory format of its parameter.
        """
        super().__init__(on_host=device == CPU, sums_on_device=device != CPU and is_padded)
        self.device, self.is_padded = device, is_padded
        self.shared = self.vector = self.sums = torch.empty(0)
        self.parameters: Tensors = {}  # that have a part of the vector
        self.starts: dict[str, int] = {}
        self.views: Tensors = {}  # each counts its writes apart, in _version
        self.bypass: Bypass | None = None
        self.may_bypass = True  # False after a program has used a decoy

    def take_memory(self, memory: mmap.mmap) -> None:
        self.pin(False)
        super().take_memory(memory)
        self.shared, self.views = wrap_memory(memory), {}
        self.pin(True)
        if self.on_host:
            self.vector = self.shared
        elif len(self.vector) != len(self.shared):
            self.vector = torch.empty(len(self.shared), device=self.device)

    def pin(self, wanted: bool) -> None:
        """Lets the GPU copy from and to the worker's memory directly. A failure only costs time."""
        if self.device.type == "cuda" and len(self.shared):
            runtime, address = torch.cuda.cudart(), self.shared.data_ptr()
            if wanted:
                status = runtime.cudaHostRegister(address, self.shared.nbytes, 0)
            else:
                status = runtime.cudaHostUnregister(address)
            if int(status):
                # CUDA keeps the error until it is read. PyTorch reads and raises it only after the
                # next kernel, which must not be one of the program.
                with suppress(RuntimeError):
                    torch.ones(1, device=self.device)

    def arrange(self, parameters: Tensors, sizes: dict[str, int]) -> None:
        """Places tensors of these sizes one behind the other. Some of them are the parameters."""
        if parameters.keys() != self.parameters.keys():
            starts = itertools.accumulate(sizes.values(), initial=0)
            self.starts, self.views = dict(zip(sizes, starts, strict=False)), {}
        self.parameters = parameters
        self.drop_bypass()

    def cut(self) -> Tensors:
        """Returns the part of the vector that each parameter has."""
        for name, p in self.parameters.items() if not self.views else ():
            part = self.vector[self.starts[name] :][: p.numel()]
            view = (
                part.as_strided(p.shape, dense_strides(p)) if self.is_padded else part.view(p.shape)
            )
            self.views[name] = view.data
        return self.views

    def drop_bypass(self) -> None:
        if self.bypass:
            self.bypass.close()
        self.bypass = None

    def list_large(self) -> list[Range]:
        if self.may_bypass and not self.bypass:
            trained = ((n, p) for n, p in self.parameters.items() if p.requires_grad)
            if large := {name: p for name, p in trained if p.numel() >= LARGE}:
                self.bypass = Bypass(large, self.cut(), self.starts)
        large = self.bypass.parameters if self.bypass else {}
        return [(self.starts[name], p.numel()) for name, p in large.items()]

    @contextmanager
    def add_to(self, words: Words) -> Iterator[None]:
        try:
            with super().add_to(words), gather_lookups(self.bypass):
                yield
        except Exception:
            self.check_bypass()  # the program may have failed because of a decoy
            raise

    def check_bypass(self) -> None:
        if self.bypass and self.bypass.decoy.is_touched():
            self.may_bypass = False
            self.drop_bypass()
            raise OneByOne("the program uses .grad of a parameter, or adds to it twice in a shard")

    def begin_shard(self, clear: bool) -> Tensors:
        """Gives each parameter a .grad of 0, and returns these. clear: the vector is not 0."""
        gradients = self.cut()
        if self.bypass:
            self.bypass.taken.clear()
            self.bypass.gathered.clear()
            if self.words:
                gradients = {**gradients, **self.bypass.gradients}
        if clear or not self.on_host:
            self.vector.zero_()
        for name, p in self.parameters.items():
            if p.grad is not gradients[name]:
                p.grad = gradients[name]
        return gradients

    def run_backward(self, backward: Callable[[], None], on_taken: Callable[[str], None]) -> None:
        """on_taken gets the name of each parameter whose gradient bypasses .grad."""
        bypass = self.bypass
        if bypass:
            bypass.words, bypass.on_taken = self.words, on_taken
        try:
            backward()
        finally:
            if bypass:
                bypass.words = None

    def drain(self, first: int) -> None:
        self.check_bypass()
        super().drain(first)

    def load(self) -> None:
        """Reads what the worker has written."""
        if not self.on_host:
            self.vector.copy_(self.shared)

    def store(self) -> None:
        self.shared.copy_(self.vector)

    def begin(self, scales: Any, limit: float) -> None:
        self.scales, self.limit = torch.from_numpy(scales).to(self.device), limit
        if self.sums.numel() != len(self.vector):
            self.sums = self.vector.new_empty([len(scales), BLOCK], dtype=torch.int32)
        self.sums.zero_()
        self.peak = self.sums.new_zeros(len(scales))

    def add(self) -> tuple[Any, Any]:
        chunks = self.vector.view(-1, BLOCK).split(CHUNK)
        # The bits of magnitudes have the order of the magnitudes, and NaN is larger.
        largest = torch.cat([(c.view(torch.int32) & 0x7FFFFFFF).amax(1) for c in chunks])
        torch.maximum(self.peak, largest, out=self.peak)
        largest = largest.view(torch.float32)
        fits = largest * self.scales < self.limit
        scales = (self.scales * fits)[:, None].split(CHUNK)
        for words, chunk, scale in zip(self.sums.split(CHUNK), chunks, scales, strict=True):
            words.add_((chunk * scale).round_().to(torch.int32))
        blocks = (~fits).nonzero()[:, 0]
        return blocks.to(CPU).numpy(), largest[blocks].to(CPU).numpy()

    def read_blocks(self, blocks: Any) -> Any:
        return self.vector.view(-1, BLOCK)[torch.from_numpy(blocks)].to(CPU).numpy()

    def take(self) -> tuple[Any, Any, Any]:
        words = self.shared.view(torch.int32).copy_(self.sums.view(-1))
        totals = self.sums.sum(1, dtype=torch.int32).to(CPU).numpy()
        return words.numpy(), self.peak.to(CPU).numpy().view("float32"), totals
