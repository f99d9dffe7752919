"""Collects what a trainer asks for and its job would not do."""

from __future__ import annotations

import inspect
from collections.abc import Collection, Iterator
from typing import Any

from torch.utils import data

from ..runtime.errors import Refused
from ..runtime.messages import Plan

EACH_EPOCH = -1  # as what.validate.every
ADVISE_BEST = "how.checkpoint.best and keep_best keep the best checkpoint"


class Objections:
    """Compares a trainer with its job. Each objection has a name that the job can waive."""

    def __init__(self, plan: Plan, steps: int, steps_per_epoch: int) -> None:
        self.plan, self.steps, self.steps_per_epoch = plan, steps, steps_per_epoch
        self.found: dict[str, str] = {}

    def add(self, name: str, reason: str) -> None:
        if name not in self.plan["waive"]:
            self.found[name] = reason

    def refuse(self) -> None:
        """Raises one error that has all objections, if there are any."""
        if self.found:
            listed = ", ".join(f"{name} ({reason})" for name, reason in self.found.items())
            names = ", ".join([*self.plan["waive"], *self.found])
            raise Refused(
                f"trainer has what the job would not honour: {listed}; change that, or train "
                f"without it: what.program.waive: [{names}]",
                "trainer",
            )

    def check_methods(self, value: Any, base: type, accepted: Collection[str]) -> None:
        for name in list_overridden(value, base):
            if name not in accepted:
                self.add(name, f"a method of {type(value).__name__} that the job does not call")

    def check_steps(self, name: str, steps: int) -> None:
        if steps != self.steps:
            epochs, rest = divmod(steps, self.steps_per_epoch)
            want = f"what.steps: {steps}" if rest or not epochs else f"what.epochs: {epochs}"
            self.add(name, f"{steps} steps, and the job has {self.steps}; want {want}")

    def check_batch(self, name: str, examples: int) -> None:
        own = self.plan["batch"]
        if examples != own:
            self.add(
                name,
                f"{examples} examples a step, and the job has {own}; "
                f"want what.shards x what.examples_per_shard = {examples}",
            )

    def check_loader(self, loader: Any) -> None:
        """The job draws the examples. It takes only dataset and collate_fn from a DataLoader."""
        batches = loader.batch_sampler
        if type(batches) is not data.BatchSampler:
            self.add("batch_sampler", f"a {type(batches).__name__}; the job makes the batches")
            return
        if loader.worker_init_fn is not None:
            self.add("worker_init_fn", "the job starts no workers of a DataLoader")
        if batches.drop_last != self.plan["drop_last"]:
            self.add("drop_last", f"want what.program.drop_last: {str(batches.drop_last).lower()}")
        self.check_sampler(batches.sampler, len(loader.dataset))

    def check_sampler(self, sampler: Any, examples: int) -> None:
        keeps_order = self.plan["shuffle"] == "none"
        if type(sampler) is data.SequentialSampler:
            if not keeps_order:
                self.add("shuffle", "the data is read in order; want what.program.shuffle: none")
        elif type(sampler) is not data.RandomSampler:
            self.add("sampler", f"a {type(sampler).__name__}; the job draws the examples")
        elif sampler.replacement or len(sampler) != examples:
            self.add("sampler", "an epoch of the job has each example once")
        elif keeps_order:
            self.add("shuffle", "the data is shuffled; want what.program.shuffle: all")

    def check_validation(self, name: str, period: int | None) -> None:
        """Something steps after each validation. period is in steps; None: it is irregular."""
        every = self.plan["validate"]
        if period is None:
            self.add(name, "it needs validations at a fixed number of steps")
        elif period != (self.steps_per_epoch if every == EACH_EPOCH else every):
            want = "epoch" if period == self.steps_per_epoch else period
            self.add(name, f"want what.validate.every: {want}")

    def check_stop(self, name: str, stop: dict[str, Any], period: int | None) -> None:
        """stop is what.stop for an early stopping."""
        self.check_validation(name, period)
        if stop != self.plan["stop"]:
            fields = ", ".join(f"{key}: {value}" for key, value in stop.items())
            before = f"{self.found[name]}, and" if name in self.found else "want"
            self.add(name, f"{before} what.stop: {{{fields}}}")


def list_overridden(value: Any, base: type) -> Iterator[str]:
    """Yields the methods of a base class that a subclass or the object itself has replaced."""
    for name in dir(base):
        original = inspect.getattr_static(base, name)
        is_method = inspect.isfunction(getattr(original, "__func__", original))
        is_replaced = inspect.getattr_static(value, name) is not original
        if is_method and is_replaced and not name.startswith("__"):
            yield name
