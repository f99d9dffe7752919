"""Reads and sets what the state of a torch.nn.Module has beside its tensors."""

from __future__ import annotations

import base64
from collections.abc import Iterable
from typing import Any

import numpy
import torch

from ..core.messages import Settings
from ..core.tensorfile import Stored
from ..state.trees import decode_tree, encode_tree
from .tensors import load_tensor, read_layout, store_tensor


def has_extra_state(layer: torch.nn.Module) -> bool:
    return type(layer).get_extra_state is not torch.nn.Module.get_extra_state


def read_settings(network: torch.nn.Module) -> Settings:
    """Returns the settings but for stored and summed."""
    layout = read_layout(network)
    return {
        "trained": [name for name, p in layout.parameters.items() if p.requires_grad],
        "resting": [name for name, layer in layout.layers.items() if not layer.training],
        "extra": read_extra(network),
    }


def read_extra(network: torch.nn.Module) -> Any:
    layers = read_layout(network).layers.items()
    extra = {name: layer.get_extra_state() for name, layer in layers if has_extra_state(layer)}
    return encode_tree(extra, "get_extra_state()", put_inline)


def apply_settings(network: torch.nn.Module, settings: Settings) -> None:
    trained, resting = set(settings["trained"]), set(settings["resting"])
    layout = read_layout(network)
    for name, p in layout.parameters.items():
        if p.requires_grad != (name in trained):
            p.requires_grad_(name in trained)
    set_modes((layer, name not in resting) for name, layer in layout.layers.items())
    for name, extra in decode_tree(settings["extra"], get_inline).items():
        network.get_submodule(name).set_extra_state(extra)


def set_modes(modes: Iterable[tuple[torch.nn.Module, bool]]) -> None:
    for layer, mode in modes:
        if layer.training != mode:  # an assignment takes microseconds
            layer.training = mode


def put_inline(_: str, array: Any) -> Any:
    stored = store_tensor(torch.as_tensor(array))
    content = base64.b64encode(stored.read()).decode()
    return [stored.dtype, stored.shape, content, isinstance(array, numpy.ndarray)]


def get_inline(entry: Any) -> Any:
    dtype, shape, content, is_numpy = entry
    t = load_tensor(Stored(dtype, shape, lambda: numpy.frombuffer(base64.b64decode(content), "u1")))
    return t.numpy() if is_numpy else t
