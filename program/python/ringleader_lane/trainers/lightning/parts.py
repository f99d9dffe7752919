"""Reads what configure_optimizers of a LightningModule returns."""

from __future__ import annotations

import inspect
from typing import Any

from ...core.errors import Refused
from ..hooks.host import Parts
from .base import LightningBase


def configure_parts(adapter: LightningBase, is_first: bool) -> Parts:
    """Makes optimizer and schedulers, and gives them to the Trainer."""
    returned = adapter.network.configure_optimizers() or []
    optimizers, schedulers, monitor = adapter.find("core.optimizer", "_configure_optimizers")(
        returned
    )
    check_optimizers(optimizers)
    configure = adapter.find("core.optimizer", "_configure_schedulers_automatic_opt")
    configs = [
        c
        for c in configure(schedulers, monitor)
        if not (c.reduce_on_plateau and adapter.objections.is_waived(type(c.scheduler).__name__))
    ]
    adapter.trainer.strategy.optimizers = optimizers
    adapter.trainer.strategy.lr_scheduler_configs = configs
    if is_first:
        plateaus = (config for config in configs if config.reduce_on_plateau)
        defers = not adapter.hooks.is_full and all(follows_job(adapter, c) for c in plateaus)
        adapter.defers_plateaus = defers
        if not defers:
            adapter.hooks.become_full()
    return optimizers[0], [describe_scheduler(c, adapter.defers_plateaus) for c in configs]


def check_optimizers(optimizers: list[Any]) -> None:
    if len(optimizers) != 1:
        raise Refused(
            f"configure_optimizers returned {len(optimizers)} optimizers; want one", "trainer"
        )
    closure = inspect.signature(optimizers[0].step).parameters.get("closure")
    if closure is not None and closure.default is closure.empty:
        raise Refused(
            f"configure_optimizers returned a {type(optimizers[0]).__name__}, which needs a "
            "closure; want an optimizer that takes one gradient a step",
            "trainer",
        )


def follows_job(adapter: LightningBase, plateau: Any) -> bool:
    """Tells whether a scheduler steps exactly after the job's own validations."""
    unit = adapter.batches.steps_per_epoch if plateau.interval == "epoch" else 1
    return bool(adapter.validates) and adapter.objections.validates_every(plateau.frequency * unit)


def describe_scheduler(config: Any, is_deferred: bool) -> dict[str, Any]:
    described = {key: getattr(config, key) for key in ("scheduler", "interval", "frequency")}
    if config.reduce_on_plateau:
        described |= {"monitor": config.monitor} if is_deferred else {}
        described["reduce_on_plateau"] = True
    return described
