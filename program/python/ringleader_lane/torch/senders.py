"""Takes complete gradients to the worker's words while the last backward pass goes on."""

from __future__ import annotations

import abc
import itertools
from collections.abc import Callable
from typing import Any, Protocol

import torch

from ..core.memory import hash_memory
from ..step.devicesum import DeviceSum
from ..step.words import Range, Words
from .bypass import Bypass
from .devicesum import TorchKernel
from .fused import Fused
from .moving import leave_mode
from .tensors import Tensors

HOST_PIECES = 64  # at most; each costs a message
PIECES, MIN_PIECE = 6, 1 << 20  # on a GPU, where each costs launches; elements
# With the fused kernels, a large model has more pieces. A piece of FINE_PIECE elements hides more
# of the all-reduce than it costs in Python: see docs/internals/gpu-speed.md.
MOST_PIECES, FINE_PIECE = 24, 1 << 24


class SentGradient(Protocol):
    """What a sender uses of a TorchGradient."""

    vector: torch.Tensor
    floats: Any
    starts: dict[str, int]
    parameters: Tensors
    views: Tensors
    words: Words | None
    bypass: Bypass | None
    kernel: TorchKernel | None
    device_sum: DeviceSum | None

    def check_bypass(self) -> None: ...

    def complete(self, tensors: list[Range]) -> None: ...

    def continue_uploads(self) -> None: ...


class PieceSender(abc.ABC):
    """Implements completion.Sender. It collects complete gradients until they make a piece."""

    def __init__(self, gradient: SentGradient, tell: Callable[[list[Range]], None]) -> None:
        self.gradient, self.tell, self.size = gradient, tell, len(gradient.vector)
        borders = itertools.pairwise([*gradient.starts.values(), self.size])
        self.ranges = {
            n: (lo, hi - lo) for n, (lo, hi) in zip(gradient.starts, borders, strict=True)
        }
        # Running statistics and the padding of tables have no gradient.
        self.piece = [r for name, r in self.ranges.items() if name not in gradient.parameters]
        self.collected, self.least = 0, self.count_least()  # elements of the piece

    @abc.abstractmethod
    def count_least(self) -> int:
        """Returns how many elements a piece has at least."""

    @abc.abstractmethod
    def send_piece(self, ranges: list[Range]) -> None: ...

    @abc.abstractmethod
    def mark(self, name: str) -> object: ...

    @abc.abstractmethod
    def find_written(self, unused: list[str]) -> list[str]: ...

    def send(self, name: str) -> None:
        self.piece.append(self.ranges[name])
        self.collected += self.ranges[name][1]
        if self.collected >= self.least:
            piece, self.piece, self.collected = self.piece, [], 0
            self.send_piece([(at, n) for at, n in piece if n])


class HostSender(PieceSender):
    def count_least(self) -> int:
        assert self.gradient.words is not None
        return max(self.gradient.words.request["bucket"] // 4, self.size // HOST_PIECES)

    def mark(self, name: str) -> object:
        bypass, (at, n) = self.gradient.bypass, self.ranges[name]
        if bypass and name in bypass.parameters:
            return None  # its decoy notices a change
        return hash_memory(self.gradient.floats[at : at + n].view("uint8"))

    def find_written(self, unused: list[str]) -> list[str]:
        return []

    def send_piece(self, ranges: list[Range]) -> None:
        self.gradient.check_bypass()
        self.gradient.complete(ranges)
        self.tell(ranges)


class DeviceSender(PieceSender):
    def count_least(self) -> int:
        pieces = PIECES
        if Fused.kernels:
            pieces = min(max(self.size // FINE_PIECE, PIECES), MOST_PIECES)
        return max(MIN_PIECE, self.size // pieces)

    def mark(self, name: str) -> object:
        return self.gradient.views[name]._version

    def find_written(self, unused: list[str]) -> list[str]:
        """PyTorch does not count a write through .data, or by a kernel of the program."""
        flags = [self.gradient.views[name].any() for name in unused]
        return list(itertools.compress(unused, torch.stack(flags).tolist())) if flags else []

    def send(self, name: str) -> None:
        assert self.gradient.kernel is not None
        self.gradient.kernel.notice_stream()
        super().send(name)

    def send_piece(self, ranges: list[Range]) -> None:
        kernel, device_sum = self.gradient.kernel, self.gradient.device_sum
        assert kernel is not None
        assert device_sum is not None
        with leave_mode():
            with kernel.join_streams():
                device_sum.send_early(ranges, self.tell)
            self.gradient.continue_uploads()
