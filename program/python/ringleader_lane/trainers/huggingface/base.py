"""The part of the adapter for transformers that its loop and its loss call back."""

from __future__ import annotations

from typing import Any

import transformers

from ...core.patching import replace_attributes
from ..adapter import Adapter


class HuggingFaceBase(Adapter):
    trainer: Any  # the user's
    arguments: Any  # its TrainingArguments
    overridden: list[str]  # its own methods, apart from waived ones
    logged: dict[str, Any]  # in the present shard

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

    def count_tokens(self, batch: Any) -> int:
        """Returns what a batch adds to num_input_tokens_seen."""
        trainer = self.trainer
        if hasattr(trainer, "_track_num_input_tokens"):
            with replace_attributes(trainer.state, num_input_tokens_seen=0):
                trainer._track_num_input_tokens(batch)
                return int(trainer.state.num_input_tokens_seen)
        kind, name = (
            self.arguments.include_num_input_tokens_seen,
            getattr(self.network, "main_input_name", "input_ids"),
        )
        if kind in ("no", False) or name not in batch:
            return 0
        has_mask = kind == "non_padding" and "attention_mask" in batch
        return int(batch["attention_mask"].sum() if has_mask else batch[name].numel())
