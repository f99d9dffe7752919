"""Leaves a script's transformers.Trainer as train() would."""

from __future__ import annotations

import os
from typing import TYPE_CHECKING

from transformers.trainer_utils import TrainOutput, speed_metrics

from ..core.patching import replace_attributes
from ..state.trees import decode_tree
from ..torch.tensors import list_tensors, load_tensors, store_tensor
from ..trainers.huggingface import private
from ..trainers.huggingface.adapter import HuggingFaceAdapter
from ..trainers.huggingface.checks import is_tracker
from ..trainers.huggingface.saving import leaves_earlier_best, list_left
from ..usercode.clocks import READINGS
from .loading import Result, load_scored, load_state, print_note

if TYPE_CHECKING:
    from transformers import Trainer


def choose_best(adapter: HuggingFaceAdapter, result: Result) -> int | None:
    """Returns the step that the Trainer has found best, if the job has its checkpoint."""
    library = decode_tree(result.read_state(result.last).tree["trainer"]["library"], lambda _: None)
    arguments, step = adapter.arguments, library["state"]["best_global_step"]
    if not result.best or not step:
        return None
    if step not in (*result.best, result.last):
        print_note(
            f"the best evaluation, of step {step}, has no checkpoint; the best model is that of "
            f"step {result.best[0]}"
        )
        return result.best[0]
    is_saved = arguments.save_strategy != "steps" or not step % library["state"]["save_steps"]
    if not is_saved and step != result.last:
        print_note(f"the best model is that of step {step}, which train() would not have saved")
    return int(step)


def finish_training(adapter: HuggingFaceAdapter, result: Result, began: float) -> TrainOutput:
    trainer, arguments, last = adapter.trainer, adapter.arguments, result.last
    handler, best = trainer.callback_handler, choose_best(adapter, result)
    called, is_loaded = handler.callbacks, arguments.load_best_model_at_end and best != last
    adapter.changes.close()
    folder = os.path.join(arguments.output_dir, f"checkpoint-{best}") if best else None
    first_values = {}  # of the tensors that have changed only after the best step
    if best and is_loaded:
        later = set(result.read_state(last).tensors) - result.read_state(best).tensors.keys()
        tensors = list_tensors(adapter.network)[0].items()
        first_values = {
            name: store_tensor(t.detach().clone()) for name, t in tensors if name in later
        }
    scored = {}  # the best step's values of the tensors that hooks have changed after its score
    left = result.kept if leaves_earlier_best(adapter) else list_left(adapter, adapter.steps, last)
    for step in sorted({best or last, last, *(step for step in result.kept if step in left)}):
        load_history(adapter, result, step, folder)
        load_scored(adapter)
        if step == best:
            scored = {n: store_tensor(t.clone()) for n, t in adapter.hooks.state.scored.items()}
        was_best = step in (best, trainer.state.best_global_step)
        if arguments.save_strategy != "no" and (arguments.save_strategy != "best" or was_best):
            with replace_attributes(handler, callbacks=called):
                private.save_checkpoint(trainer, trainer.model)
                handler.on_save(arguments, trainer.state, trainer.control)
    load_history(adapter, result, last, folder)  # on_save has run twice
    state = trainer.state
    trackers = [
        c for c in handler.callbacks if is_tracker(c) and "integrations" in str(type(c).__mro__)
    ]
    examples = state.global_step * adapter.plan["batch"]
    if not trainer.control.should_training_stop:  # how.stop_at has ended the job
        with replace_attributes(handler, callbacks=[]):
            adapter.loop.log_end()
    ending = next(entry for entry in reversed(state.log_history) if "train_loss" in entry)
    ending |= speed_metrics("train", began, num_samples=examples, num_steps=state.global_step)
    metrics = {name: x for name, x in ending.items() if name != "step"}
    with replace_attributes(handler, callbacks=trackers):
        feed_trackers(trainer)
    # The job has called on_train_end, but with another output_dir. The weights stay the job's.
    history = state.log_history
    if best and is_loaded:
        load_tensors(adapter.network, first_values | result.read_state(best).tensors | scored)
    with replace_attributes(handler, callbacks=[*called, *trackers]):
        handler.on_train_end(arguments, state, trainer.control)
    if not (best and is_loaded):
        load_history(adapter, result, last, folder)
    state.log_history = history
    trainer.is_in_train = False
    if trainer.place_model_on_device:
        private.place_model(trainer, trainer.model)
    return TrainOutput(state.global_step, metrics["train_loss"], metrics)


def load_history(
    adapter: HuggingFaceAdapter, result: Result, step: int, best_folder: str | None
) -> None:
    load_state(adapter, result, step)
    state = adapter.trainer.state
    state.best_model_checkpoint = best_folder
    state.log_history = [
        {name: x for name, x in entry.items() if type(x) not in READINGS}
        for entry in state.log_history
    ]


def feed_trackers(trainer: Trainer) -> None:
    """Gives the trackers all that the training has logged, each entry at its step."""
    handler, state = trainer.callback_handler, trainer.state
    handler.call_event("on_train_begin", trainer.args, state, trainer.control)
    for entry in state.log_history:
        logs = {name: x for name, x in entry.items() if name != "step"}
        with replace_attributes(state, global_step=entry["step"], epoch=entry.get("epoch")):
            handler.on_log(trainer.args, state, trainer.control, logs)
