"""The gradient of a PyTorch program."""

from __future__ import annotations

import itertools
import mmap
from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import contextmanager, nullcontext, suppress
from typing import Any

import torch

from ..core.offloadmessages import MeanRequest, Offloaded, UploadRequest
from ..step.completion import Completion, Habits
from ..step.gradient import Gradient
from ..step.words import BLOCK, LARGE, OneByOne, Range, Words, lay_out
from .bulk import CPU, upload_numbers
from .bypass import Bypass
from .devicesum import Pin, TorchKernel
from .lookups import Lookups
from .mean import make_padded, take_mean
from .senders import DeviceSender, HostSender
from .tensors import Tensors, dense_strides, wrap_memory
from .uploads import Uploads


def lay_out_dense(parameters: Tensors, tables: Collection[str]) -> dict[str, int]:
    """Returns the elements of each parameter in the vector. A table has none."""
    return lay_out({name: 0 if name in tables else p.numel() for name, p in parameters.items()})


class TorchGradient(Gradient):
    """A vector with the gradients of some parameters, in the worker's memory or on a GPU."""

    WIDTHS = (4, 8)

    def __init__(self, device: torch.device, is_padded: bool) -> None:
        """is_padded: the vector is that of a program with its own optimizer. It has whole blocks,
        and each gradient the memory format of its parameter.
        """
        super().__init__(on_host=device == CPU)
        self.device, self.is_padded = device, is_padded
        self.shared = self.vector = torch.empty(0)
        self.pins = Pin(device), Pin(device), Pin(device)  # see TorchKernel
        self.blocks = self.vector  # on a GPU: the vector, and zeros up to the end of its last block
        self.padded = self.vector  # the same, with further zeros: see make_padded
        self.kernel: TorchKernel | None = None
        self.uploads: Uploads | None = None
        self.unwritten: Any = None  # the worker's words, if their sum has stayed on the GPU
        self.has_mean = False  # take_mean has written the vector
        self.habits = Habits()
        self.completion: Completion | None = None  # of this shard, if it is a lane's last
        self.parameters: Tensors = {}  # that have a part of the vector
        self.starts: dict[str, int] = {}
        self.views: Tensors = {}  # each counts its writes apart, in _version
        self.bypass: Bypass | None = None
        self.may_bypass = True  # False after a program has used a decoy
        self.lookups = Lookups()

    def take_memory(self, memory: mmap.mmap) -> None:
        super().take_memory(memory)
        self.shared, self.views = wrap_memory(memory), {}
        self.pins[0].hold(self.shared)
        size = len(self.shared)
        if self.on_host:
            self.vector = self.shared
        elif len(self.vector) != size:
            self.drop_kernel()
            self.padded = make_padded(size, self.device)
            self.blocks = self.padded[: size + -size % BLOCK]
            self.vector = self.blocks[:size]

    def open_kernel(self, width: int) -> TorchKernel:
        if not self.kernel or self.kernel.sums.itemsize != width:
            self.drop_kernel()
            self.kernel = TorchKernel(self.blocks, width, self.pins)
        return self.kernel

    def drop_kernel(self) -> None:
        if self.uploads:
            self.uploads.release()
        self.kernel = self.uploads = self.unwritten = None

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

    def is_gathered(self, name: str) -> bool:
        """Tells whether our own lookup has made the gradient of a table sparse in this shard."""
        return bool(self.words and self.bypass and name in self.bypass.gathered)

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
        if self.uploads:  # those of an abandoned pass may still be running
            self.uploads.join()
        self.unwritten = None
        try:
            with super().add_to(words), self.lookups.gather(self.bypass):
                device_sum = self.device_sum
                yield
            if device_sum and device_sum.stays:
                for numbers, converted in device_sum.converted:
                    self.open_kernel(words.sum.bytes).add_words(numbers, converted)
                self.unwritten = words.array
            self.continue_uploads()
        except Exception:
            self.check_bypass()  # the program may have failed because of a decoy
            if self.kernel:
                with suppress(RuntimeError):  # a broken GPU ends the process
                    self.kernel.await_copies()
            raise

    def check_bypass(self) -> None:
        if self.bypass and self.bypass.decoy.is_touched():
            self.may_bypass, self.habits.must_learn = False, True
            self.drop_bypass()
            raise OneByOne("the program uses .grad of a parameter, or adds to it twice in a shard")

    def begin_shard(self, clear: bool) -> Tensors:
        """Gives each parameter a .grad of 0, and returns these. clear: the vector is not 0."""
        gradients, self.completion, self.has_mean = self.cut(), None, False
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

    def run_backward(
        self,
        backward: Callable[[], None],
        on_taken: Callable[[str], None],
        roots: Sequence[torch.Tensor],
    ) -> None:
        """on_taken gets the name of each parameter whose gradient bypasses .grad."""
        if self.tell_complete and (self.on_host or self.device_sum):
            sender = (HostSender if self.on_host else DeviceSender)(self, self.tell_complete)
            self.completion = Completion(self.habits, sender)
        bypass, completion = self.bypass, self.completion

        def count_taken(name: str) -> None:
            on_taken(name)
            if completion:
                completion.count_gradient(name)

        if bypass:
            bypass.words, bypass.on_taken = self.words, count_taken
        try:
            with completion.watch(self.parameters, roots) if completion else nullcontext():
                backward()
        finally:
            if bypass:
                bypass.words = None

    def hand_over(self) -> bool:
        if self.completion:
            self.completion.check()
        return super().hand_over()

    def drain(self) -> None:
        self.check_bypass()
        super().drain()

    def upload_sums(self, request: UploadRequest, board: int, files: Sequence[int]) -> Offloaded:
        words = self.open_kernel(request["bytes"]).sums.view(-1)[: len(self.vector)]
        self.uploads = self.uploads or Uploads(words)
        self.uploads.take_files(request["bucket"], board, files)
        self.uploads.start_copies()
        return {}

    def continue_uploads(self) -> None:
        if self.uploads:
            self.uploads.start_copies()

    def take_mean(self, request: MeanRequest, *files: int) -> Offloaded:
        """files are those of upload_sums. There are none if the sum has stayed on the GPU."""
        if files:
            self.upload_sums(request, files[0], files[1:])
            assert self.uploads is not None
            self.uploads.finish()
            kernel = self.open_kernel(request["bytes"])
            exponents = upload_numbers(request["attached"][0], "uint8", self.device).int()
        else:
            kernel = self.find_sum()
            exponents = kernel.exponents
        answer = take_mean(request, kernel.sums, exponents, self.padded)
        self.has_mean = True
        return answer

    def find_sum(self) -> TorchKernel:
        if self.kernel is None or self.unwritten is None:
            raise RuntimeError("the GPU no longer has the summed gradient")
        return self.kernel

    def fetch_sum(self) -> None:
        """Gives the worker the words that have stayed on the GPU."""
        kernel = self.find_sum()
        kernel.wrap_words(self.unwritten).copy_(kernel.sums.view(-1)[: len(self.unwritten)])

    def load(self, has_mean: bool = False) -> None:
        """Reads the mean gradient that the worker has written, unless the GPU has computed it."""
        if has_mean and not self.has_mean:
            raise RuntimeError("the GPU no longer has the mean gradient")
        if not (has_mean or self.on_host):
            self.vector.copy_(self.shared)
        self.has_mean = False

    def store(self) -> None:
        self.shared.copy_(self.vector)
