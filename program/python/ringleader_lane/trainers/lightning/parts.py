"""Reads what configure_optimizers of a LightningModule returns."""

from __future__ import annotations

from typing import TYPE_CHECKING, cast

import torch

from ...core.errors import Refused
from ...core.signatures import read_signature
from ..hooks.records import OptimizerParts, SchedulerConfig
from . import private
from .base import LightningBase

if TYPE_CHECKING:
    from lightning.pytorch.utilities.types import LRSchedulerConfig


def configure_parts(adapter: LightningBase, is_first: bool) -> OptimizerParts:
    """Makes optimizer and schedulers, and gives them to the Trainer."""
    returned = adapter.network.configure_optimizers() or []
    optimizers, schedulers = private.split_optimizers(adapter.library, returned, check_optimizers)
    configs = [
        c
        for c in schedulers
        if not (c.reduce_on_plateau and adapter.unsupported.is_waived(type(c.scheduler).__name__))
    ]
    adapter.trainer.strategy.optimizers = optimizers
    adapter.trainer.strategy.lr_scheduler_configs = configs
    if is_first:
        plateaus = (config for config in configs if config.reduce_on_plateau)
        defers = not adapter.hooks.state.is_full and all(follows_job(adapter, c) for c in plateaus)
        adapter.defers_plateaus = defers
        if not defers:
            adapter.hooks.state.become_full()
    return OptimizerParts(
        optimizers[0], [describe_scheduler(c, adapter.defers_plateaus) for c in configs]
    )


def check_optimizers(optimizers: list[torch.optim.Optimizer]) -> None:
    if len(optimizers) != 1:
        raise Refused(
            f"configure_optimizers returned {len(optimizers)} optimizers; want one", "trainer"
        )
    closure = read_signature(optimizers[0].step).parameters.get("closure")
    if closure is not None and closure.default is closure.empty:
        raise Refused(
            f"configure_optimizers returned a {type(optimizers[0]).__name__}, which needs a "
            "closure; want an optimizer that takes one gradient a step",
            "trainer",
        )


def follows_job(adapter: LightningBase, plateau: LRSchedulerConfig) -> bool:
    """Tells whether a scheduler steps exactly after the job's own validations."""
    unit = adapter.batches.steps_per_epoch if plateau.interval == "epoch" else 1
    return bool(adapter.validates) and adapter.unsupported.validates_every(plateau.frequency * unit)


def describe_scheduler(config: LRSchedulerConfig, is_deferred: bool) -> SchedulerConfig:
    described = SchedulerConfig(
        scheduler=config.scheduler, interval=config.interval, frequency=config.frequency
    )
    if config.reduce_on_plateau:
        if is_deferred:
            described["monitor"] = cast(str, config.monitor)  # Lightning has checked it
        described["reduce_on_plateau"] = True
    return described
