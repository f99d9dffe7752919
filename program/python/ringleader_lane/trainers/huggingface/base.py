"""The part of the adapter for transformers that its loop and its loss call back."""

from __future__ import annotations

import abc
import contextlib
from typing import Any

import transformers

from ...core.errors import Refused
from ...core.functions import Functions
from ...core.libraries import refuse_argument
from ...core.messages import Plan
from ...core.patching import replace_attributes
from ..adapter import Adapter
from . import private


class HuggingFaceBase(Adapter):
    logged: dict[str, float]  # in the present shard

    def __init__(self, functions: Functions, plan: Plan, trainer: Any) -> None:
        super().__init__(functions, plan)
        self.trainer, self.network, self.arguments = trainer, trainer.model, trainer.args
        if trainer.train_dataset is None:
            raise Refused("trainer has no train_dataset; want one", "trainer")
        for name in (n for n in ("deepspeed", "fsdp") if getattr(self.arguments, n, None)):
            raise refuse_argument(name)
        self.changes = contextlib.ExitStack()  # of the Trainer; closing it undoes them
        self.given = trainer.optimizer, trainer.lr_scheduler
        # Its own methods, apart from waived ones.
        self.overridden = self.unsupported.mute_waived(
            trainer, transformers.Trainer, private.STATELESS
        )
        self.shard_hooks = [n for n in ("training_step", "compute_loss") if n in self.overridden]
        self.shard_hooks += [] if self.shard_hooks else ["the model"]

    @abc.abstractmethod
    def find_period(self) -> int | None:
        """Returns the steps between two evaluations of the Trainer, or None if it makes none."""

    def change(self, owner: object, **values: object) -> None:
        self.changes.enter_context(replace_attributes(owner, **values))

    def list_early_hooks(self, step: int, rounds: int) -> list[str]:
        callbacks = self.trainer.callback_handler.callbacks
        hooks = ["on_substep_end"] * (rounds > 1)
        hooks += ["on_evaluate", "on_log", "on_prediction_step"] * (
            self.arguments.eval_on_start and not step
        )
        base = transformers.TrainerCallback
        return [
            n for n in hooks if any(getattr(type(c), n) is not getattr(base, n) for c in callbacks)
        ]
