"""The lanes of a NumPy or JAX program that has its own optimizer."""

from __future__ import annotations

import mmap
from typing import Any

import numpy

from ..core.errors import Refused
from ..core.functions import Functions
from ..core.messages import Settings
from ..core.tensorfile import load_array
from ..state.keeper import State
from ..step.words import lay_out
from .gradient import ArrayGradient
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
        return lay_out(super().sizes)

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
