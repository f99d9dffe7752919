"""The functions of a program, as far as they are the same for all trainers."""

from __future__ import annotations

import abc
from collections.abc import Mapping
from typing import Any

import torch

from ..runtime.errors import Refused
from ..runtime.functions import Functions
from ..runtime.messages import Plan
from ..torch.intervals import Interval
from .objections import Objections


class Adapter(abc.ABC):
    """The job calls dataset, collate, model, loss, optimizer, update, evaluate and export.

    An adapter has no state: all that it sets follows from the step.
    """

    network: Any  # a torch.nn.Module
    loader: Any  # the DataLoader of the training
    keeps_modes: bool  # the trainer does not call train() on the network

    def __init__(self, functions: Functions, plan: Plan) -> None:
        self.functions, self.plan = functions, plan

    @abc.abstractmethod
    def check_trainer(self, objections: Objections) -> None:
        """Adds all that the job would not honour."""

    @abc.abstractmethod
    def begin_training(self) -> None:
        """Does to the network what the trainer does before its first step."""

    @abc.abstractmethod
    def set_step(self, step: int) -> None:
        """Lets the user's code see a number of completed steps."""

    @abc.abstractmethod
    def compute_loss(self, batch: Any) -> tuple[torch.Tensor, int | None, Mapping[str, Any]]:
        """Returns the mean loss, its count unless that is the examples, and the logged values."""

    @abc.abstractmethod
    def make_optimizer(self, objections: Objections) -> tuple[Any, list[dict[str, Any]]]:
        """Returns the optimizer, and for each scheduler a dict as Lightning has it.

        Only a scheduler that steps after validations has a monitor.
        """

    @abc.abstractmethod
    def step_optimizer(self, optimizer: Any) -> None:
        """Clips the gradient, applies it, and counts the step."""

    def step_scheduler(self, scheduler: Any, metric: float | None) -> None:
        scheduler.step(*(() if metric is None else (metric,)))

    def has_validation_hooks(self) -> bool:
        """Tells whether a validation runs code of the network's own class."""
        return False

    def validate_briefly(self, step: int) -> None:
        """Calls these hooks, with few batches."""
        raise NotImplementedError

    def make_objections(self) -> Objections:
        return Objections(self.plan, self.functions.steps, self.functions.steps_per_epoch)

    def find_device(self) -> torch.device:
        device: torch.device = next(self.network.parameters()).device
        return device

    def dataset(self, config: Any) -> Any:
        if isinstance(self.loader.dataset, torch.utils.data.IterableDataset):
            raise Refused(
                "trainer has an IterableDataset, whose place a job cannot store; want a data set "
                "with len(data) and data[i], or a program with a stream",
                "trainer",
            )
        return self.loader.dataset

    def collate(self, examples: list[Any]) -> tuple[int, Any]:
        return len(examples), self.loader.collate_fn(examples)

    def model(self, config: Any) -> Any:
        objections = self.make_objections()
        self.check_trainer(objections)
        objections.refuse()
        self.set_step(0)
        self.begin_training()
        return self.network

    def loss(self, model: Any, batch: tuple[int, Any], step: int) -> dict[str, Any]:
        self.set_step(step)
        mean, count, logged = self.compute_loss(batch[1])
        count = batch[0] if count is None else count
        sums = {name_curve(name): float(value) * count for name, value in logged.items()}
        return {**sums, "loss": mean * count, "count": count}

    def optimizer(self, model: Any, config: Any, steps: int) -> tuple[Any, list[dict[str, Any]]]:
        self.set_step(0)
        objections = self.make_objections()
        parts = self.make_optimizer(objections)
        objections.refuse()
        return parts

    def update(self, model: Any, parts: Any, step: int, steps_per_epoch: int) -> None:
        optimizer, schedulers = parts
        metrics = self.functions.metrics  # of a validation after the step before
        self.set_step(step)
        for config in schedulers:
            if "monitor" in config and metrics:
                self.step_scheduler(config["scheduler"], metrics[config["monitor"]])
        self.step_optimizer(optimizer)
        for config in schedulers:
            interval = Interval(config["interval"] == "epoch", config["frequency"])
            if "monitor" not in config and interval.is_due(step, steps_per_epoch):
                self.step_scheduler(config["scheduler"], None)


def name_curve(logged: str) -> str:
    """The job puts train/ before the name, and has its own loss and count."""
    name = logged.removeprefix("train/")
    return f"logged_{name}" if name in ("loss", "count") else name
