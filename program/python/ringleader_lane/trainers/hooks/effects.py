"""Observes what hooks do to the model and the optimizer."""

from __future__ import annotations

from collections.abc import Sized
from typing import Any, NamedTuple

import torch

from ...torch.private import OF_SCHEDULER, count_hooks, list_unsaved_buffers
from ...torch.tensors import hash_tensors, list_tensors, name_layers
from ..attributes.metrics import is_metric
from ..attributes.values import describe_value
from .host import Host
from .records import OptimizerParts, Rates


def is_setting(value: Any) -> bool:
    parts = value if type(value) in (list, tuple) else [value]
    return all(isinstance(part, (int, float)) for part in parts)


def read_rates(parts: OptimizerParts) -> Rates:
    """Returns the numbers in the optimizer's groups and in the schedulers."""

    def pick(values: dict[str, object]) -> dict[str, object]:
        names = (n for n in values if n in OF_SCHEDULER or "params" in values)
        return {n: values[n] for n in names if n != "params" and is_setting(values[n])}

    groups = parts.optimizer.param_groups
    schedulers = [vars(c["scheduler"]) for c in parts.schedulers]
    return {"groups": list(map(pick, groups)), "schedulers": list(map(pick, schedulers))}


def write_rates(parts: OptimizerParts, rates: Rates) -> None:
    groups = parts.optimizer.param_groups
    groups += [{"params": []} for _ in rates["groups"][len(groups) :]]
    for group, values in zip(groups, rates["groups"], strict=False):
        group.update(values)
    for config, values in zip(parts.schedulers, rates["schedulers"], strict=False):
        config["scheduler"].__dict__.update(values)


class ModelSketch(NamedTuple):
    hashes: list[int]  # of the tensors
    trained: list[bool]  # their requires_grad
    modes: list[bool]  # of the layers


def describe_model(network: torch.nn.Module) -> ModelSketch:
    """Returns what changes with anything that a forward pass reads from the tensors and modes."""
    tensors = list(list_tensors(network)[0].values())
    hashes = hash_tensors(tensors, next(network.parameters()).device)
    return ModelSketch(
        hashes, [t.requires_grad for t in tensors], [m.training for m in network.modules()]
    )


def describe_training(adapter: Host) -> tuple[ModelSketch, object, Rates, bool]:
    parts = (
        adapter.parts.optimizer.state_dict(),
        [s.state_dict() for s in adapter.list_schedulers()],
    )
    rates = read_rates(adapter.parts)
    return describe_model(adapter.network), describe_value(parts, ()), rates, adapter.wishes_stop()


def describe_structure(adapter: Host) -> dict[str, object]:
    """Returns what the state of a job cannot have, by the words for it."""
    loader, layers = adapter.loader, name_layers(adapter.network).items()
    sized = loader.dataset, getattr(loader.batch_sampler, "sampler", None)
    sizes = [len(x) for x in sized if isinstance(x, Sized)]
    sizes += [getattr(loader.batch_sampler, name, 0) for name in ("batch_size", "drop_last")]
    found: dict[str, Any] = {"the length of the training data or of its batches": sizes}
    for name, layer in layers:
        found |= describe_layer(name, layer)
    return found


def describe_layer(name: str, layer: torch.nn.Module) -> dict[str, object]:
    if is_metric(layer):  # a new one may take the place of one with the same settings
        public = {n: x for n, x in vars(layer).items() if n[0] != "_"}
        settings = {n: x for n, x in public.items() if type(x) in (int, float, str)}
        return {f"the settings of {name}": (type(layer), settings)}
    found: dict[str, object] = {
        f"the layers at {name}": (id(layer), type(layer)),
        f"the forward or backward hooks of {name}": count_hooks(layer),
    }
    for key, buffer in list_unsaved_buffers(layer).items():
        found[f"{name}.{key}, a buffer with persistent=False"] = describe_value(buffer, ())
    return found
