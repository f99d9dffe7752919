"""PyTorch's part of a sum on a GPU. It sends complete words while the backward pass goes on."""

from __future__ import annotations

import functools
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, nullcontext, suppress
from typing import Any

import torch

from ..step.words import BLOCK, OneByOne
from .bulk import CPU, transfer_tensors
from .tensors import Tensors

CHUNK = 1 << 16  # blocks that are converted at a time, so that temporary tensors stay small
PIECES, MIN_PIECE = 6, 1 << 20  # that leave during a backward pass; elements. Each costs launches.
READ_ONLY = 8  # cudaHostRegisterReadOnly


class Pin:
    """Lets the GPU copy from and to memory of the host directly. A failure only costs time."""

    def __init__(self, device: torch.device, flags: int = 0) -> None:
        self.device, self.flags = device, flags
        self.held = torch.empty(0, device=CPU)

    def hold(self, memory: torch.Tensor) -> None:
        """Pins memory in the place of that before."""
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
        self.sums = torch.empty_like(self.blocks, dtype=torch.int32)
        # The bits of each block's largest magnitude so far. They have its order, and NaN is larger.
        self.peak = self.sums.new_empty(len(self.blocks))
        self.left = torch.empty_like(self.peak, dtype=torch.bool)
        self.report = torch.empty(2 * len(self.blocks), dtype=torch.int32, device=CPU)
        pins[2].hold(self.report)
        self.stream = open_stream(self.device)
        self.sent: torch.Tensor | None = None  # the report on the device, until it has arrived

    def begin(self, scales: Any, limit: float) -> None:
        self.scales, self.limit = torch.from_numpy(scales).to(self.device), limit
        self.sums.zero_()
        self.peak.zero_()

    def add(self, blocks: slice) -> None:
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

    def send(self, blocks: slice, to: Any) -> None:
        vector, words = torch.from_numpy(to), self.sums[blocks]
        if vector.data_ptr() != self.pins[0].held.data_ptr():
            self.pins[1].hold(vector)
        target = vector[blocks.start * BLOCK : blocks.stop * BLOCK]
        self.sent = torch.cat([self.peak[blocks], words.sum(1, dtype=torch.int32)])
        if self.stream:
            self.stream.wait_stream(torch.cuda.current_stream())
        with torch.cuda.stream(self.stream) if self.stream else nullcontext():
            is_late = self.stream is not None
            target.copy_(words.view(-1)[: len(target)], non_blocking=is_late)
            self.report[: len(self.sent)].copy_(self.sent, non_blocking=is_late)

    def receive(self) -> tuple[Any, Any]:
        assert self.sent is not None
        length = len(self.sent)
        self.await_copies()
        peak, totals = self.report[:length].numpy().reshape(2, -1)
        return peak.view("float32"), totals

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


@contextmanager
def send_pieces(
    parameters: Tensors, starts: Mapping[str, int], size: int, send: Callable[[int], None]
) -> Iterator[None]:
    """Surrounds a backward pass, and calls send when all from an element on is complete.

    Raises OneByOne if a gradient changes after that, as with a second pass inside of the first.
    """
    least, end = max(MIN_PIECE, size // PIECES), size
    waiting = [name for name, p in parameters.items() if p.requires_grad]
    complete: set[str] = set()
    unsent: list[torch.Tensor] = []
    versions: list[tuple[torch.Tensor, int]] = []

    def follow(name: str, _: torch.Tensor) -> None:
        nonlocal end
        complete.add(name)
        while len(waiting) > 1 and waiting[-1] in complete:
            last = waiting.pop()
            unsent.extend(g for g in [parameters[last].grad] if g is not None)
            if end - starts[last] >= least:
                versions.extend((g, g._version) for g in unsent)
                unsent.clear()
                send(end := starts[last])

    watched = waiting if size > least else ()
    hooks = [
        parameters[name].register_post_accumulate_grad_hook(functools.partial(follow, name))
        for name in watched
    ]
    try:
        yield
    finally:
        for hook in hooks:
            hook.remove()
    if any(g._version != version for g, version in versions):
        raise OneByOne("the program changes a gradient after its backward pass has completed it")
