"""Compares a model's state_dict() with the tensors that a checkpoint has."""

from __future__ import annotations

import base64

import torch

from ..core.messages import Outline
from ..core.tensorfile import TYPES
from .tensors import can_store, list_tensors, store_tensor


def outline_state_dict(network: torch.nn.Module) -> Outline:
    """Returns how state_dict() differs from the model's tensors and their aliases."""
    tensors, entries = list_tensors(network)[0], network.state_dict(keep_vars=True)
    known, present = set(map(id, tensors.values())), set(map(id, entries.values()))
    renamed = [name for name, t in tensors.items() if name not in entries and id(t) in present]
    outline: Outline = {"renamed": renamed, "extra": [], "lacking": []}
    for key, value in entries.items():
        if id(value) in known or (key in tensors and is_view(value, tensors[key])):
            continue
        is_extra = key.rpartition(".")[2] == "_extra_state"
        if is_extra and isinstance(value, torch.Tensor) and can_store(value):
            t = store_tensor(value)
            data = base64.b64encode(t.read()).decode()
            outline["extra"].append(
                {"name": key, "dtype": TYPES[t.dtype][0], "shape": t.shape, "data": data}
            )
        else:  # no tensor, or one that a hook computes from the present weights
            outline["lacking"].append(key)
    return outline


def is_view(value: object, t: torch.Tensor) -> bool:
    """Tells whether an entry is a tensor of the model, detached."""
    if not isinstance(value, torch.Tensor) or not can_store(value) or not can_store(t):
        return False
    return (value.data_ptr(), value.shape, value.dtype) == (t.data_ptr(), t.shape, t.dtype)
