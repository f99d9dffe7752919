"""The gradient of a PyTorch program that has its own optimizer, and its sum on a GPU."""

from __future__ import annotations

import os
from collections.abc import Collection
from contextlib import suppress
from typing import Any

import torch

from ..runtime.channel import map_memory
from ..step.words import BLOCK, lay_out
from .tensors import CPU, Tensors, dense_strides, wrap_memory

CHUNK = 1 << 16  # blocks that are converted at a time, so that temporary tensors stay small


def lay_out_dense(parameters: Tensors, tables: Collection[str]) -> dict[str, int]:
    """Returns the elements of each parameter in the vector. A table has none."""
    return lay_out({name: 0 if name in tables else p.numel() for name, p in parameters.items()})


class TorchGradient:
    """A vector with the gradients of some parameters, in the worker's memory or on a GPU.

    It implements words.Kernel.
    """

    def __init__(self, device: torch.device) -> None:
        self.device = device
        self.inode = -1  # of the worker's memory
        self.shared = self.vector = self.words = torch.empty(0)
        self.views: Tensors = {}

    def map_file(self, file: int) -> None:
        """Takes the worker's memory, unless it has that already, and closes the file."""
        inode = os.fstat(file).st_ino
        if inode == self.inode:
            os.close(file)
            return
        self.pin(False)
        self.inode, self.views = inode, {}
        self.shared = wrap_memory(map_memory(file, writable=True))
        self.pin(True)
        if self.device == CPU:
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

    def cut(self, parameters: Tensors, tables: Collection[str]) -> Tensors:
        """Returns the gradient of each parameter that is no table, in its memory format.

        Each counts its writes apart, in _version.
        """
        if self.views.keys() != parameters.keys() - tables:
            sizes = lay_out_dense(parameters, tables)
            parts = self.vector.split(list(sizes.values()))
            self.views = {
                name: part.as_strided(p.shape, dense_strides(p)).data
                for (name, p), part in zip(parameters.items(), parts, strict=True)
                if name not in tables
            }
        return self.views

    def load(self) -> None:
        """Reads what the worker has written."""
        if self.device != CPU:
            self.vector.copy_(self.shared)

    def store(self) -> None:
        """Gives the worker the gradient of a shard."""
        if self.device != CPU:
            self.shared.copy_(self.vector)

    def begin(self, scales: Any, limit: float) -> None:
        self.scales, self.limit = torch.from_numpy(scales).to(self.device), limit
        if self.words.numel() != len(self.vector):
            self.words = self.vector.new_empty([len(scales), BLOCK], dtype=torch.int32)
        self.words.zero_()
        self.peak = self.words.new_zeros(len(scales))

    def add(self) -> tuple[Any, Any]:
        chunks = self.vector.view(-1, BLOCK).split(CHUNK)
        # The bits of magnitudes have the order of the magnitudes, and NaN is larger.
        largest = torch.cat([(c.view(torch.int32) & 0x7FFFFFFF).amax(1) for c in chunks])
        torch.maximum(self.peak, largest, out=self.peak)
        largest = largest.view(torch.float32)
        fits = largest * self.scales < self.limit
        scales = (self.scales * fits)[:, None].split(CHUNK)
        for words, chunk, scale in zip(self.words.split(CHUNK), chunks, scales, strict=True):
            words.add_((chunk * scale).round_().to(torch.int32))
        blocks = (~fits).nonzero()[:, 0]
        return blocks.to(CPU).numpy(), largest[blocks].to(CPU).numpy()

    def read_blocks(self, blocks: Any) -> Any:
        return self.vector.view(-1, BLOCK)[torch.from_numpy(blocks)].to(CPU).numpy()

    def take(self) -> tuple[Any, int]:
        self.shared.view(torch.int32).copy_(self.words.view(-1))
        total = self.words.sum(dtype=torch.int32)
        return self.peak.view(torch.float32).to(CPU).numpy(), int(total)
