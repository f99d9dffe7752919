"""Gives the objects of a script a state of its job."""

from __future__ import annotations

import sys
from collections.abc import Callable, Sequence
from typing import NamedTuple

from ..state.keeper import State
from ..state.trees import decode_tree
from ..torch.bulk import CPU
from ..torch.parts import Parts, TensorTable
from ..torch.settings import apply_settings
from ..torch.tensors import list_tensors, load_tensors
from ..trainers.adapter import Adapter


class Result(NamedTuple):
    """The checkpoints of a job that has ended."""

    read_state: Callable[[int], State]  # of a step; it is valid until the next call
    last: int  # its step
    best: Sequence[int] = ()  # the steps that it keeps for their scores, the best one first
    scores: Sequence[float] = ()  # of those
    numbers: Sequence[dict[str, float]] = ()  # of their evaluations, as far as the curves have them
    kept: Sequence[int] = ()  # the steps that it has at multiples of how.checkpoint.keep_every
    outputs: str = ""  # a folder with the files that its hooks have written; empty: there are none

    def list_steps(self) -> list[int]:
        return sorted({*self.best, *self.kept, self.last})


def load_state(adapter: Adapter, result: Result, step: int) -> None:
    """A large tensor that had not changed by that step keeps its present value."""
    state = result.read_state(step)
    table = TensorTable(CPU, state.tensors)
    load_tensors(adapter.network, state.tensors)
    apply_settings(adapter.network, state.tree["settings"])
    optimizer = decode_tree(state.tree["optimizer"], table.get)
    Parts(adapter.parts, adapter.network).write_state(optimizer, state.tree["parts"])
    adapter.functions.step = step
    adapter.hooks.codec.write_state(state.tree["trainer"], table)


def read_numbers(adapter: Adapter, result: Result, step: int) -> dict[str, float]:
    """Returns the numbers of the latest validation in the updates up to a step."""
    state = result.read_state(step)
    return adapter.hooks.codec.read_numbers(state.tree["trainer"], TensorTable(CPU, state.tensors))


def load_scored(adapter: Adapter) -> None:
    """Undoes what hooks have done to the loaded step's model after its validation."""
    tensors = list_tensors(adapter.network)[0]
    for name, value in adapter.hooks.state.scored.items():
        tensors[name].detach().copy_(value)


def print_note(text: str) -> None:
    print(f"note: {text}", file=sys.stderr)
