"""The records that shards, updates and adapters exchange. Earlier versions read the same keys."""

from __future__ import annotations

from typing import Any, NamedTuple, TypedDict

import torch

from ..attributes.writes import AttributeWrite, SentWrite


class _SchedulerOptions(TypedDict, total=False):
    reduce_on_plateau: bool
    monitor: str  # only if it follows the job's validations


class SchedulerConfig(_SchedulerOptions):
    scheduler: Any  # of any library
    interval: str  # "step" or "epoch"
    frequency: int


class OptimizerParts(NamedTuple):
    """What the function optimizer of an adapter returns."""

    optimizer: torch.optim.Optimizer
    schedulers: list[SchedulerConfig]


class Rates(TypedDict):
    """The numbers in the optimizer's groups, and in the schedulers."""

    groups: list[dict[str, object]]
    schedulers: list[dict[str, object]]


class LogCall(TypedDict, total=False):
    """A call of LightningModule.log."""

    name: str
    options: dict[str, Any]
    metric: str  # the name of a logged metric as a layer
    reduce: str  # of any other value
    value: Any


class ShardReport(TypedDict, total=False):
    """What a shard tells the update."""

    shard: int
    examples: int
    writes: list[SentWrite]
    metrics: dict[str, dict[str, object]]  # the states of those that it has updated
    rates: Rates  # if it has changed one
    stop: bool  # it has asked the trainer to stop
    full: str  # it needs a full state, since it has read this value
    logs: list[LogCall] | dict[str, float]  # of Lightning, or of transformers
    # Lightning
    outputs: dict[str, torch.Tensor | float | None]  # of training_step; None: no single number
    values: dict[str, str]  # JSON of the outputs that are no floats, if a hook gets them
    computed: list[str]  # the metrics whose result it has read
    # transformers
    loss: torch.Tensor  # for the logs
    count: int  # the items by which the loss divides
    flos: float
    tokens: int


def read_writes(report: ShardReport) -> list[AttributeWrite]:
    return [AttributeWrite(*write) for write in report.get("writes", ())]
