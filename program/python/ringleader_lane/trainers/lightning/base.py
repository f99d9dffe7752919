"""The part of Lightning's adapter that its Trainer and its loop call back."""

from __future__ import annotations

import contextlib
import importlib
from collections.abc import Iterator
from typing import Any

import torch

from ...core.errors import Refused
from ..adapter import Adapter
from ..attributes.placeholders import name_hook
from .logs import Logged

# A job fixes these attributes of the Trainer.
FIXED = (
    *("accumulate_grad_batches", "max_epochs", "max_steps", "min_epochs", "min_steps"),
    *("num_training_batches", "limit_val_batches", "reload_dataloaders_every_n_epochs"),
)


class LightningBase(Adapter):
    library: Any  # lightning.pytorch or pytorch_lightning
    trainer: Any  # see lightningtrainer.py
    arguments: dict[str, Any]  # of the user's Trainer
    processes: int
    has_bfloat16: bool
    validates: bool
    own_hooks: list[str]  # those of the training that the user has written
    watched: set[str]  # hooks of the update that need a state only if they change an attribute
    fixed: dict[str, Any]  # see read_fixed; empty before the training
    history: list[tuple[int, dict[str, float]]]  # what loggers would have got, by step
    logged: Logged | None = None  # of the present shard or validation
    is_repeating = False  # self.log has a value of the shards
    defers_plateaus = False  # they follow the job's validations, in the next update

    def find(self, module: str, name: str) -> Any:
        """Returns a class or a function from a module of the library."""
        return getattr(importlib.import_module(f"{self.library.__name__}.{module}"), name)

    def read_fixed(self) -> dict[str, Any]:
        """Returns what follows from the job."""
        trainer = self.trainer
        return {
            **{name: getattr(trainer, name) for name in FIXED},
            "train_dataloader": id(trainer.train_dataloader),
            "optimizers": list(map(id, trainer.optimizers)),
            "schedulers": [id(config.scheduler) for config in trainer.lr_scheduler_configs],
        }

    @contextlib.contextmanager
    def watch_hook(self, hook: str) -> Iterator[None]:
        is_watched = hook.partition(" ")[0] in self.watched
        with (
            name_hook(hook),
            self.hooks.notice_changes() if is_watched else contextlib.nullcontext(),
        ):
            yield
        for name, value in self.read_fixed().items() if self.fixed else ():
            if value != self.fixed[name]:
                raise Refused(
                    f"trainer has {hook}, which changes the trainer's {name}, and a job fixes that; "
                    "want the hook or its callback in what.program.waive, which leaves it uncalled",
                    "trainer",
                )

    def take_log(self, name: str, value: Any, options: dict[str, Any]) -> bool:
        """Gets each call of self.log. Returns whether Lightning gets it too."""
        if self.logged is not None:
            self.logged.add(name, value, options)
        elif isinstance(value, (int, float, torch.Tensor)) and not self.is_repeating:
            self.hooks.figures[name] = float(value)
        return self.hooks.report is None

    def record_metrics(self, metrics: dict[str, Any], step: int | None) -> None:
        """Gets what a logger would, apart from the values of single batches of a validation."""
        is_batch = (
            self.trainer.validating and self.trainer._logger_connector._first_loop_iter is not None
        )
        if self.hooks.report is None and not is_batch:
            numbers = {
                n: x if isinstance(x, (int, float)) else float(x) for n, x in metrics.items()
            }
            self.history.append((self.trainer.global_step if step is None else step, numbers))
