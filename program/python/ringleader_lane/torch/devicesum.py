"""PyTorch's part of a sum on a GPU. It sends complete words while the backward pass goes on."""

from __future__ import annotations

import mmap
from collections.abc import Iterator
from contextlib import contextmanager, nullcontext, suppress
from typing import Any

import numpy
import torch

from ..step.devicesum import Format, Report, list_powers
from ..step.words import BLOCK, MAX_EXPONENT
from .bulk import CPU, transfer_tensors, upload_numbers
from .fused import WARP, Fused
from .tensors import wrap_memory

CHUNK = 1 << 16  # blocks that are converted at a time, so that temporary tensors stay small
WORDS = {4: torch.int32, 8: torch.int64}  # by their bytes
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

    def __init__(self, vector: torch.Tensor, width: int, pins: tuple[Pin, Pin, Pin]) -> None:
        """A word has width bytes. pins are for the worker's floats, its words and the report."""
        self.device, self.blocks, self.pins = vector.device, vector.view(-1, BLOCK), pins
        count = len(self.blocks)
        self.sums = torch.zeros_like(self.blocks, dtype=WORDS[width])
        self.seen = self.sums.new_empty(count, dtype=torch.int8)  # see Report
        self.left = torch.empty_like(self.seen, dtype=torch.bool)
        self.totals = self.sums.new_empty(0, dtype=torch.int64)  # by block, for whole buckets
        self.fused = Fused.kernels
        # The host's room for has_left and the totals, of which there may be one for each block.
        report = wrap_memory(mmap.mmap(-1, 8 * (1 + count) + count), torch.int8)
        pins[2].hold(report)
        self.report, self.seen_on_host = report[:-count].view(torch.int64), report[-count:]
        self.stream = open_stream(self.device)
        self.sent: torch.Tensor | None = None  # the report on the device, until it has arrived
        self.home: Any = None  # the stream of the sum's kernels
        self.producers: set[Any] = set()  # the streams that have written gradients

    def begin(self, form: Format) -> None:
        self.limit, self.bucket = form.limit, form.bucket
        self.exponents = upload_numbers(form.exponents, "uint8", self.device).int()
        powers = list_powers(form.fraction).clip(max=2.0**127).astype(numpy.float32)
        self.scales = upload_numbers(powers, "float32", self.device).index_select(0, self.exponents)
        self.totals = self.totals.new_zeros(len(self.blocks) + -len(self.blocks) % form.bucket)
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

    def add(self, blocks: slice, is_first: bool) -> None:
        if self.fused:
            name, count = f"add_shard{8 * self.sums.itemsize}", blocks.stop - blocks.start
            tensors = (self.sums, self.blocks, self.scales, self.seen, self.left, self.totals)
            parts = (t[blocks] for t in tensors)
            self.fused.launch(name, count * WARP, *parts, count, self.limit, is_first)
            return
        for lo in range(blocks.start, blocks.stop, CHUNK):
            at = slice(lo, min(lo + CHUNK, blocks.stop))
            values, scales = self.blocks[at], self.scales[at]
            # The bits of magnitudes have their order, and NaN is larger.
            largest = (values.view(torch.int32) & 0x7FFFFFFF).amax(1)
            seen = ((largest >> 23) - 126).clamp_(max=MAX_EXPONENT).to(torch.int8)
            fits = largest.view(torch.float32) * scales < self.limit
            torch.logical_not(fits, out=self.left[at])
            rounded = (values * (scales * fits)[:, None]).round_()
            if is_first:
                self.seen[at], self.sums[at] = seen, rounded
            else:
                torch.maximum(self.seen[at], seen, out=self.seen[at])
                self.sums[at].add_(rounded.to(self.sums.dtype))

    def read_left(self, blocks: slice) -> Iterator[tuple[Any, Any]]:
        """A job's first step leaves nearly all blocks, so they come in chunks."""
        places = self.left[blocks].nonzero()[:, 0]
        for part in places.split(CHUNK) if len(places) else ():
            numbers, elements = transfer_tensors(
                [part, self.blocks[blocks].index_select(0, part)], CPU
            )
            yield numbers.numpy() + blocks.start, elements.numpy()

    def send(self, runs: list[slice], to: Any) -> None:
        for blocks in () if self.fused else runs:  # a fused add has written the totals
            for lo in range(blocks.start, blocks.stop, CHUNK // 2):  # PyTorch widens all its words
                at = slice(lo, min(lo + CHUNK // 2, blocks.stop))
                torch.sum(self.sums[at], 1, dtype=torch.int64, out=self.totals[at])
        has_left = torch.cat([self.left[blocks] for blocks in runs]).any().long()
        self.sent = torch.cat([has_left[None], self.totals.view(-1, self.bucket).sum(1)])
        copies = [(self.seen_on_host[blocks], self.seen[blocks]) for blocks in runs]
        copies.append((self.report[: len(self.sent)], self.sent))
        if to is not None:
            vector, words = self.wrap_words(to), self.sums.view(-1)[: len(to)]
            places = [slice(blocks.start * BLOCK, blocks.stop * BLOCK) for blocks in runs]
            copies += [(vector[at], words[at]) for at in places]
        if self.stream:
            self.stream.wait_stream(torch.cuda.current_stream())
        with torch.cuda.stream(self.stream) if self.stream else nullcontext():
            for target, source in copies:
                target.copy_(source, non_blocking=self.stream is not None)

    def wrap_words(self, array: Any) -> torch.Tensor:
        """Returns words of the host as a tensor, which is pinned if they are a whole mapping."""
        vector = torch.from_numpy(array)
        if not array.flags.owndata and vector.data_ptr() != self.pins[0].held.data_ptr():
            self.pins[1].hold(vector)
        return vector

    def receive(self) -> Report:
        self.await_copies()
        numbers = self.report.numpy()[: 1 + len(self.totals) // self.bucket]
        return Report(numbers[1:], self.seen_on_host.numpy(), bool(numbers[0]))

    def add_words(self, numbers: Any, words: Any) -> None:
        """Adds BLOCK words to each of some distinct blocks."""
        rows = upload_numbers(numbers, "int64", self.device)
        added = upload_numbers(words, "int32", self.device).view(-1, BLOCK)
        self.sums.index_copy_(0, rows, added.add_(self.sums.index_select(0, rows)))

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
