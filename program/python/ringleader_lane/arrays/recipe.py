"""The lanes of a NumPy or JAX program that has its own optimizer."""

from __future__ import annotations

import math
import mmap
import os
import sys
from collections.abc import Callable
from typing import Any

import numpy

from ..runtime.channel import map_memory
from ..runtime.errors import Refused
from ..runtime.functions import Functions, Loss
from ..runtime.memory import KEYS, hash_memory
from ..runtime.messages import Settings, ShardExtra, ShardRequest
from ..state.keeper import State
from ..state.tensorfile import load_array
from ..step.words import BLOCK, lay_out
from .program import ArrayProgram, Arrays, cut


class ArrayRecipe(ArrayProgram):
    """On a CPU the lanes read the parameters in memory that the updating process writes. On a GPU
    one process updates and computes all shards, and keeps the arrays there.
    """

    may_stack = False

    def __init__(self, functions: Functions, config: Any, device: str) -> None:
        super().__init__(functions, config, device)
        self.gradient = ArrayGradient(self.on_gpu)
        self.hash_instead_of_mprotect = False
        if functions.has("update"):
            text = (
                "the job does not call update; the object that optimizer returns makes the update"
            )
            self.notes.append(("update", text))

    @property
    def sizes(self) -> dict[str, int]:
        """Has the elements of each parameter in the gradient, and in the memory of the lanes."""
        return lay_out({name: math.prod(shape) for name, shape in self.shapes.items()})

    def read_parameters(self, first: Arrays, state: State) -> Arrays:
        """Returns the parameters of a state. Those that it lacks have their first values."""
        found = {n: load_array(state.tensors[n]) for n in first if n in state.tensors}
        for name, value in found.items():
            if not state.tree and value.ndim:  # a table may have got more rows
                value = found[name] = numpy.concatenate([value, first[name][len(value) :]])  # noqa: PLW2901
            if value.shape != first[name].shape or value.dtype != numpy.float32:
                raise Refused(
                    f"init returned {name} as float32 {list(first[name].shape)}, and the checkpoint "
                    f"has {value.dtype} {list(value.shape)}; want the same",
                    "init",
                )
        return {**first, **found}

    def load_model(self, state: State) -> None:
        arrays = self.read_parameters(self.first_values(), state)
        self.parameters = self.fill_form(arrays)

    def bind_lane(self, memory: mmap.mmap, hash_instead_of_mprotect: bool) -> None:
        self.first_values()
        self.parameters = self.fill_form(cut(memory, self.shapes, self.sizes, writable=False))

    def follow_settings(self, settings: Settings) -> None:
        """Does nothing: the parameters are all that the lanes need."""

    def begin_shard(self, request: ShardRequest) -> None:
        if not self.on_gpu:
            self.gradients = cut(self.gradient.shared, self.shapes, self.sizes)
        super().begin_shard(request)

    def add_gradient(
        self, loss: Loss, tree: Any, early: bool, again: Callable[[], Any]
    ) -> ShardExtra:
        if not self.on_gpu:
            return super().add_gradient(loss, tree, early, again)
        xp, sizes = self.gradient.xp, self.sizes
        flat = (
            (n, xp.asarray(x, "float32").reshape(-1)) for n, x in self.name_gradients(tree).items()
        )
        self.gradient.vector = xp.concatenate([xp.pad(x, (0, sizes[n] - len(x))) for n, x in flat])
        return {}

    def checksum_gradient(self) -> int:
        return self.gradient.hash_array(
            self.gradient.vector if self.on_gpu else self.gradient.shared
        )


class ArrayGradient:
    """The gradient in the worker's memory, and its copy on a GPU. It implements words.Kernel."""

    def __init__(self, on_gpu: bool) -> None:
        self.on_gpu = on_gpu
        self.inode = -1  # of the worker's memory
        self.shared: Any = None
        self.vector: Any = None

    @property
    def xp(self) -> Any:
        """Is the library that computes on the device."""
        return sys.modules["jax"].numpy if self.on_gpu and "jax" in sys.modules else numpy

    def compile(self, function: Any) -> Any:
        return function if self.xp is numpy else sys.modules["jax"].jit(function, static_argnums=0)

    def map_file(self, file: int) -> None:
        """Takes the worker's memory, unless it has that already, and closes the file."""
        inode = os.fstat(file).st_ino
        if inode == self.inode:
            os.close(file)
        else:
            self.inode = inode
            self.shared = numpy.frombuffer(map_memory(file, writable=True), numpy.float32)

    def hash_array(self, array: Any) -> int:
        if self.xp is numpy:
            return hash_memory(numpy.ascontiguousarray(array).reshape(-1).view(numpy.uint8))
        return int(self.compile(hash_words)(self.xp, array))

    def store(self) -> None:
        """Gives the worker the gradient of a shard."""
        if self.on_gpu:
            self.shared[:] = self.vector

    def begin(self, scales: Any, limit: float) -> None:
        self.scales, self.limit = self.xp.asarray(scales), numpy.float32(limit)
        self.words = self.xp.zeros((len(scales), BLOCK), "int32")
        self.peak = self.xp.zeros(len(scales), "int32")

    def add(self) -> tuple[Any, Any]:
        with numpy.errstate(all="ignore"):
            self.words, largest, fits = self.compile(add_blocks)(
                self.xp, self.words, self.vector, self.scales, self.limit
            )
        self.peak = self.xp.maximum(self.peak, largest)
        blocks = numpy.flatnonzero(~numpy.asarray(fits))
        # JAX would compile a selection for each number of blocks.
        return blocks, numpy.asarray(largest).view("float32")[blocks] if len(blocks) else blocks

    def read_blocks(self, blocks: Any) -> Any:
        padded = numpy.resize(blocks, 1 << (len(blocks) - 1).bit_length())  # for the same reason
        return numpy.asarray(self.vector.reshape(-1, BLOCK)[padded])[: len(blocks)]

    def take(self) -> tuple[Any, int]:
        self.shared.view("int32")[:] = self.words.reshape(-1)
        return numpy.asarray(self.peak).view("float32"), int(self.words.sum(dtype="int32"))


def add_blocks(xp: Any, words: Any, vector: Any, scales: Any, limit: Any) -> tuple[Any, Any, Any]:
    """Returns the new words, the bits of each block's largest magnitude, and which blocks fit."""
    blocks = vector.reshape(-1, BLOCK)
    largest = (blocks.view("int32") & 0x7FFFFFFF).max(axis=1)
    fits = largest.view("float32") * scales < limit
    scaled = xp.where(fits[:, None], blocks * scales[:, None], 0)
    return words + xp.round(scaled).astype("int32"), largest, fits


def hash_words(xp: Any, array: Any) -> Any:
    """Returns the sum of the words of a float32 array, each times an odd number, mod 2^32."""
    words = array.reshape(-1).view("uint32")
    odd = (2 * xp.arange(len(words), dtype="uint32") + 1) * KEYS[0].astype("uint32")
    return ((words ^ (words >> 16)) * odd).sum(dtype="uint32")
