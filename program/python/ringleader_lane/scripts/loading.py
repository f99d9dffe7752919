"""Gives the objects of a script a state of its job."""

from __future__ import annotations

from ..state.keeper import State
from ..state.trees import decode_tree
from ..torch.parts import Parts, TensorTable
from ..torch.settings import apply_settings
from ..torch.tensors import CPU, load_tensors
from ..trainers.adapter import Adapter

Trained = tuple[int, State]  # a step, and its state


def load_state(adapter: Adapter, trained: Trained) -> None:
    step, state = trained
    table = TensorTable(CPU, state.tensors)
    load_tensors(adapter.network, state.tensors)
    apply_settings(adapter.network, state.tree["settings"])
    optimizer = decode_tree(state.tree["optimizer"], table.get)
    Parts(adapter.parts, adapter.network).write_state(optimizer, state.tree["parts"])
    adapter.functions.step = step
    adapter.hooks.write_state(state.tree["trainer"], table)
