"""PyTorch's part of a sum on a GPU. It sends complete words while the backward pass goes on."""

from __future__ import annotations

import mmap
from collections.abc import Iterator
from contextlib import contextmanager, nullcontext, suppress
from typing import Any

import numpy
import torch

from ..step.words import BLOCK
from .bulk import CPU, transfer_tensors
from .fused import WARP, Fused
from .tensors import wrap_memory

CHUNK = 1 << 16  # blocks that are converted at a time, so that temporary tensors stay small
READ_ONLY = 8  # cudaHostRegisterReadOnly


class Pin:
    """Lets the GPU copy from and to memory of the host directly. A failure only costs time."""

    def __init__(self, device: torch.device, flags: int = 0) -> None:
        self.device, self.flags = device, flags
        self.held = torch.empty(0, device=CPU)

    def hold(self, memory: torch.Tensor) -> None:
        """Pins memory in the place of that before.

        It must be a mapping of its own: CUDA pins whole pages, and refuses a copy that lies only
        partly in pinned ones, as that of a neighbour on the heap would.
        """
        if self.device.type == "cuda" and memory.data_ptr() != self.held.data_ptr():
            self.release()
            self.held, runtime = memory, torch.cuda.cudart()
            self.forget_error(
                runtime.cudaHostRegister(memory.data_ptr(), memory.nbytes, self.flags)
            )

    def release(self) -> None:
        if len(self.held):
            self.forget_error(torch.cuda.cudart().cudaHostUnregister(self.held.data_ptr()))
        self.held = torch.empty(0, device=CPU)

    def forget_error(self, status: Any) -> None:
        """CUDA keeps an error until it is read. PyTorch reads and raises it only after the next
        kernel, which must not be one of the program.
        """
        if int(status):
            with suppress(RuntimeError):
                torch.ones(1, device=self.device)


class TorchKernel:
    """Implements step.devicesum.Kernel for a vector of whole blocks."""

    def __init__(self, vector: torch.Tensor, pins: tuple[Pin, Pin, Pin]) -> None:
        """pins are for the worker's floats, for its words and for the report."""
        self.device, self.blocks, self.pins = vector.device, vector.view(-1, BLOCK), pins
        self.sums = torch.zeros_like(self.blocks, dtype=torch.int32)
        # The bits of each block's largest magnitude so far. They have its order, and NaN is larger.
        self.peak = self.sums.new_empty(len(self.blocks))
        self.left = torch.empty_like(self.peak, dtype=torch.bool)
        self.fused = Fused.kernels
        if self.fused:  # add_shard also writes the total of each block
            self.totals = torch.empty_like(self.peak, dtype=torch.int64)
        self.report = wrap_memory(mmap.mmap(-1, 3 * self.peak.nbytes), torch.int32)
        pins[2].hold(self.report)
        self.stream = open_stream(self.device)
        self.sent: torch.Tensor | None = None  # the report on the device, until it has arrived
        self.lengths: list[int] = []  # of the runs in the report
        self.home: Any = None  # the stream of the sum's kernels
        self.producers: set[Any] = set()  # the streams that have written gradients

    def begin(self, scales: Any, limit: float) -> None:
        self.scales, self.limit = torch.from_numpy(scales).to(self.device), limit
        self.sums.zero_()
        self.peak.zero_()
        if self.fused:
            self.totals.zero_()
        self.home = torch.cuda.current_stream() if self.stream else None
        self.producers.clear()

    def notice_stream(self) -> None:
        """Is called where autograd has completed a gradient: in the stream of its forward pass."""
        if self.stream:
            self.producers.add(torch.cuda.current_stream())

    @contextmanager
    def join_streams(self) -> Iterator[None]:
        """Surrounds the sum's work within a backward pass, which joins streams only at its end."""
        producers, self.producers = self.producers, set()
        for stream in producers - {self.home}:
            self.home.wait_stream(stream)
        with torch.cuda.stream(self.home) if self.stream else nullcontext():
            yield

    def add(self, blocks: slice) -> None:
        if self.fused:
            count = blocks.stop - blocks.start
            tensors = (self.sums, self.blocks, self.scales, self.peak, self.left, self.totals)
            parts = (t[blocks] for t in tensors)
            self.fused.launch("add_shard", count * WARP, *parts, count, self.limit)
            return
        for lo in range(blocks.start, blocks.stop, CHUNK):
            at = slice(lo, min(lo + CHUNK, blocks.stop))
            values, scales = self.blocks[at], self.scales[at]
            largest = (values.view(torch.int32) & 0x7FFFFFFF).amax(1)
            torch.maximum(self.peak[at], largest, out=self.peak[at])
            fits = largest.view(torch.float32) * scales < self.limit
            torch.logical_not(fits, out=self.left[at])
            self.sums[at].add_((values * (scales * fits)[:, None]).round_().to(torch.int32))

    def read_left(self, blocks: slice) -> tuple[Any, Any]:
        places = self.left[blocks].nonzero()[:, 0]
        if not len(places):
            return (), ()
        elements = self.blocks[blocks].index_select(0, places)
        places, elements = transfer_tensors([places, elements], CPU)
        return places.numpy() + blocks.start, elements.numpy()

    def send(self, runs: list[slice], to: Any) -> None:
        vector = torch.from_numpy(to)
        if vector.data_ptr() != self.pins[0].held.data_ptr():
            self.pins[1].hold(vector)
        reports = ((self.peak[b], *self.total_blocks(b)) for b in runs)
        self.sent = torch.cat([part for report in reports for part in report])
        self.lengths = [3 * (blocks.stop - blocks.start) for blocks in runs]
        if self.stream:
            self.stream.wait_stream(torch.cuda.current_stream())
        with torch.cuda.stream(self.stream) if self.stream else nullcontext():
            is_late = self.stream is not None
            for blocks in runs:
                target = vector[blocks.start * BLOCK : blocks.stop * BLOCK]
                target.copy_(self.sums[blocks].view(-1)[: len(target)], non_blocking=is_late)
            self.report[: len(self.sent)].copy_(self.sent, non_blocking=is_late)

    def total_blocks(self, blocks: slice) -> Iterator[torch.Tensor]:
        """Yields the exact total of each block as two int32, which saves the worker a pass."""
        if self.fused:
            yield self.totals[blocks].view(torch.int32)
            return
        for part in self.sums[blocks].split(CHUNK // 2):  # PyTorch first widens all its words
            yield part.sum(1, dtype=torch.int64).view(torch.int32)

    def receive(self) -> list[tuple[Any, Any]]:
        self.await_copies()
        parts = self.report[: sum(self.lengths)].split(self.lengths)
        reports = (numpy.split(part.numpy(), [len(part) // 3]) for part in parts)
        return [(peak.view("float32"), totals.view("int64")) for peak, totals in reports]

    def await_copies(self) -> None:
        """After this, the GPU writes no word: the worker may use them."""
        if self.stream and self.sent is not None:
            self.stream.synchronize()
        self.sent = None


def open_stream(device: torch.device) -> Any:
    """Returns a stream for copies beside the kernels, or None if the device has only one."""
    if device.type == "cuda":
        with suppress(RuntimeError):
            return torch.cuda.Stream()
    return None
