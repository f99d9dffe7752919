"""Reads and merges the metrics of torchmetrics. No other file uses its private names."""

from __future__ import annotations

import contextlib
import copy
import sys
from collections.abc import Iterator
from typing import TYPE_CHECKING, Any, TypeGuard

import torch

if TYPE_CHECKING:
    from torchmetrics import Metric


def is_metric(value: object) -> TypeGuard[Metric]:
    return issubclass(type(value), getattr(sys.modules.get("torchmetrics"), "Metric", ()))


def list_states(metric: Metric) -> list[str]:
    """Returns the attributes that an update changes."""
    return [*metric._defaults, "_update_count"]


def is_computed(metric: Metric) -> bool:
    return metric._computed is not None


def is_computed_empty(metric: Metric) -> bool:
    """Tells whether code has asked for a result before any update."""
    return is_computed(metric) and not metric._update_count


def forget_result(metric: Metric) -> None:
    metric._computed = None


def read_batch_value(metric: Metric) -> object:
    """Returns what the last forward has."""
    return metric._forward_cache


def write_batch_value(metric: Metric, value: object) -> None:
    vars(metric)["_forward_cache"] = value


def separate_metrics(network: torch.nn.Module) -> None:
    """Keeps each MetricCollection from sharing states among its metrics."""
    for layer in network.modules():
        if hasattr(layer, "_enable_compute_groups"):
            vars(layer).update(_enable_compute_groups=False, _groups_checked=False, _groups={})


def read_metric(metric: Metric) -> dict[str, object]:
    """Returns the attributes of a metric of torchmetrics. Its updates leave them as they are."""
    states = {name: getattr(metric, name) for name in metric._defaults}
    copies = {
        n: x.clone() if isinstance(x, torch.Tensor) else copy.copy(x) for n, x in states.items()
    }
    return {**vars(metric), **copies}


@contextlib.contextmanager
def lend_metrics(metrics: dict[str, Metric]) -> Iterator[None]:
    """Gives a shard empty metrics."""
    saved = {name: dict(vars(metric)) for name, metric in metrics.items()}
    for metric in metrics.values():
        vars(metric).update({n: [] for n, x in metric._defaults.items() if isinstance(x, list)})
        metric.reset()
    try:
        yield
    finally:
        for name, metric in metrics.items():
            vars(metric).update(saved[name])


def list_updates(metrics: dict[str, Metric]) -> dict[str, Any]:
    """Returns the states of the metrics that a shard has updated."""
    return {
        name: {key: getattr(metric, key) for key in list_states(metric)}
        for name, metric in metrics.items()
        if metric._update_count
    }


def merge_metric(metric: Metric, states: dict[str, Any]) -> bool:
    """Adds the states of a shard, as the metric's forward does. Returns False if it cannot."""
    before = {name: getattr(metric, name) for name in metric._defaults}
    count = metric._update_count
    if any(
        metric._reductions[n] is None and isinstance(x, torch.Tensor) for n, x in before.items()
    ):
        return False
    vars(metric).update(states, _update_count=count + states["_update_count"], _computed=None)
    if count:
        metric._reduce_states(before)
    return True
