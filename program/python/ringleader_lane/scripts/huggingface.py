"""Leaves a script's transformers.Trainer as train() would."""

from __future__ import annotations

import os
from typing import Any

from transformers.trainer_utils import TrainOutput, speed_metrics

from ..torch.tensors import load_tensors
from ..trainers.clocks import Reading
from ..trainers.deferred import replace_attributes
from ..trainers.huggingface import HuggingFaceAdapter
from ..trainers.huggingfacechecks import is_tracker
from .loading import Trained, load_state


def finish_training(
    adapter: HuggingFaceAdapter, last: Trained, best: Trained | None, began: float
) -> TrainOutput:
    trainer, arguments, handler = (
        adapter.trainer,
        adapter.arguments,
        adapter.trainer.callback_handler,
    )
    called, saves = handler.callbacks, arguments.save_strategy != "no"
    adapter.changes.close()
    best = best if arguments.load_best_model_at_end else None
    folder = best and os.path.join(arguments.output_dir, f"checkpoint-{best[0]}")
    for trained in [best, last] if best and best[0] != last[0] else [last]:
        load_history(adapter, trained, folder)
        if saves:
            with replace_attributes(handler, callbacks=called):
                trainer._save_checkpoint(trainer.model, None)
    state = trainer.state
    trackers = [
        c for c in handler.callbacks if is_tracker(c) and "integrations" in str(type(c).__mro__)
    ]
    examples = state.global_step * adapter.plan["batch"]
    ending = next(entry for entry in reversed(state.log_history) if "train_loss" in entry)
    ending |= speed_metrics("train", began, num_samples=examples, num_steps=state.global_step)
    metrics = {name: x for name, x in ending.items() if name != "step"}
    with replace_attributes(handler, callbacks=trackers):
        feed_trackers(trainer)
    # The job has called on_train_end, but with another output_dir. The weights stay the job's.
    history = state.log_history
    load_weights(adapter, best or last)
    with replace_attributes(handler, callbacks=[*called, *trackers]):
        handler.on_train_end(arguments, state, trainer.control)
    if not best or best[0] == last[0]:
        load_history(adapter, last, folder)
    state.log_history = history
    trainer.is_in_train = False
    if trainer.place_model_on_device:
        trainer._move_model_to_device(trainer.model, arguments.device)
    return TrainOutput(state.global_step, metrics["train_loss"], metrics)


def load_weights(adapter: HuggingFaceAdapter, trained: Trained) -> None:
    load_tensors(adapter.network, trained[1].tensors)


def load_history(adapter: HuggingFaceAdapter, trained: Trained, best_folder: str | None) -> None:
    load_state(adapter, trained)
    state = adapter.trainer.state
    state.best_model_checkpoint = best_folder
    state.log_history = [
        {name: x for name, x in entry.items() if type(x) is not Reading}
        for entry in state.log_history
    ]


def feed_trackers(trainer: Any) -> None:
    """Gives the trackers all that the training has logged, each entry at its step."""
    handler, state = trainer.callback_handler, trainer.state
    handler.call_event("on_train_begin", trainer.args, state, trainer.control)
    for entry in state.log_history:
        logs = {name: x for name, x in entry.items() if name != "step"}
        with replace_attributes(state, global_step=entry["step"], epoch=entry.get("epoch")):
            handler.on_log(trainer.args, state, trainer.control, logs)
