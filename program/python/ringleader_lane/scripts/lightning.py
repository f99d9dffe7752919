"""Leaves a script's Trainer of Lightning as fit would."""

from __future__ import annotations

import functools
from typing import TYPE_CHECKING, Any, cast

import torch

from ..core.patching import replace_attributes
from ..trainers.lightning import private
from ..trainers.lightning.adapter import LightningAdapter
from ..trainers.lightning.checks import name_library_classes
from ..trainers.lightning.loggercalls import list_calls, repeat_calls
from ..trainers.lightning.saving import Schedule
from .loading import Result, load_scored, load_state, print_note, read_numbers
from .savers import Saver

if TYPE_CHECKING:
    import lightning.pytorch as pl
    from lightning.pytorch.callbacks import ModelCheckpoint


def prepare_savers(adapter: LightningAdapter) -> list[Saver]:
    """Must precede the training, during which the user may edit the files that it reads."""
    kind = adapter.library.callbacks.ModelCheckpoint
    uncalled = [c for c in adapter.given_callbacks if c not in adapter.trainer.callbacks]
    savers = []
    for callback in uncalled:
        if isinstance(callback, kind):
            saver = Saver(callback, kind, functools.partial(is_unused, adapter, callback))
            saver.warn()
            savers.append(saver)
    return savers


def is_unused(adapter: LightningAdapter, callback: ModelCheckpoint, hook: str) -> bool:
    """Tells whether the job waives a callback's hook, or fit would never reach it."""
    is_waived = adapter.unsupported.is_waived
    if is_waived(type(callback).__name__) or is_waived(hook):
        return True
    return hook.startswith(("on_validation_", "on_sanity_")) and not adapter.validates


def finish_fit(
    adapter: LightningAdapter, trainer: Any, savers: list[Saver], result: Result
) -> None:
    """trainer is the script's. The adapter has one of its own, which has called the hooks."""
    own, module = adapter.trainer, adapter.network
    called = own.callbacks
    attach_module(adapter, trainer)
    # As in fit, each logger opens its folder before a checkpoint is written there.
    for logger in trainer.loggers:
        getattr(logger, "experiment", None)
    others = [callback for callback in trainer.callbacks if callback not in called]
    kind = adapter.library.callbacks.ModelCheckpoint
    for callback in others:
        if isinstance(callback, kind) or "SaveConfigCallback" in name_library_classes(callback):
            callback.setup(trainer, module, stage="fit")
    for saver in savers:
        saver.supply(trainer, module)
    replayed = list_replayed(adapter, savers, result)
    wanted = {*result.best, result.last}.union(*replayed.values())
    for step in sorted(wanted):
        load_progress(adapter, trainer, result, step)
        for saver in savers if not trainer.fast_dev_run else ():
            if saver in replayed:
                replay_saver(adapter, trainer, saver.callback, result, step in replayed[saver])
            elif step == result.last or step in result.best:
                save_checkpoints(adapter, trainer, saver.callback, result)
    progress = trainer.fit_loop.epoch_progress
    for counts in progress.total, progress.current:
        counts.processed = counts.completed = counts.ready
    feed_loggers(adapter, trainer, result)
    # The job has called the hooks of the end, but with other folders and loggers.
    call_end_hooks(adapter, trainer, called)
    load_state(adapter, result, result.last)
    with replace_attributes(trainer, callbacks=called):
        private.call_teardown(adapter.library, trainer)
    trainer.state.status = adapter.find("trainer.states", "TrainerStatus").FINISHED
    trainer.state.stage = None


def list_replayed(
    adapter: LightningAdapter, savers: list[Saver], result: Result
) -> dict[Saver, set[int]]:
    """Returns the steps of the savers that need more than the job's last and best checkpoints.

    If the job lacks some, a saver that ranks its steps is left out, and gets those two kinds.
    """
    replayed, stored = {}, set(result.list_steps())
    for saver in savers:
        schedule = Schedule(adapter, saver.callback)
        if not schedule.needs_steps():
            continue
        candidates = (*range(0, result.last, schedule.find_period())[1:], result.last)
        due = {step for step in candidates if schedule.is_due(step, result.last)}
        within = {s for s in candidates[:-1] if s not in due and schedule.is_due_within(s)}
        # The next step's checkpoint has such a validation's numbers, unless a later one follows.
        if lost := {s for s in within if schedule.is_due(s + 1, result.last)}:
            print_note(
                f"{type(saver.callback).__name__} misses {len(lost)} validations, because another "
                "one follows in the same step; make val_check_interval a multiple of "
                "accumulate_grad_batches"
            )
        due |= within - lost
        present = {s for s in due & stored if s not in within or s + 1 in stored}
        if due == present:
            replayed[saver] = due
            continue
        print_note(
            f"the job has kept only {len(present)} of the {len(due)} steps at which "
            f"{type(saver.callback).__name__} would have saved or compared its monitor"
        )
        if saver.callback.save_top_k == -1:
            replayed[saver] = present | {result.last}
    return replayed


def replay_saver(
    adapter: LightningAdapter, trainer: Any, saver: ModelCheckpoint, result: Result, is_due: bool
) -> None:
    values, step = private.read_candidates(saver, trainer), trainer.global_step
    if is_due and step < result.last and not Schedule(adapter, saver).is_due(step, result.last):
        save_within(adapter, trainer, saver, read_numbers(adapter, result, step + 1))
    elif is_due and saver.monitor in (None, *values):
        private.save_best(saver, trainer, values)
    if step == result.last:
        private.save_last(saver, trainer, values)


def save_within(
    adapter: LightningAdapter, trainer: Any, saver: ModelCheckpoint, numbers: dict[str, float]
) -> None:
    """Saves for a validation between the accumulated batches that follow the loaded step.

    The step's own state has the numbers of the validation before.
    """
    step = trainer.global_step
    adapter.loop.set_progress(step)  # a new epoch may have begun
    values = private.read_candidates(saver, trainer) | wrap_numbers(numbers)
    if saver.monitor in (None, *values):
        private.save_best(saver, trainer, values)
    adapter.loop.set_progress(step, has_ended=True)


def wrap_numbers(numbers: dict[str, float]) -> dict[str, torch.Tensor]:
    """Leaves out the counters, which a saver has as integers."""
    return {name: torch.tensor(x) for name, x in numbers.items() if name not in ("epoch", "step")}


def save_checkpoints(
    adapter: LightningAdapter, trainer: Any, saver: ModelCheckpoint, result: Result
) -> None:
    """Lets a ModelCheckpoint decide about the step that is loaded."""
    values, step = private.read_candidates(saver, trainer), trainer.global_step
    is_due = is_last = step == result.last
    if {saver.mode: saver.monitor} == adapter.plan["best"]:
        # The job always scores its last step. If validations have no period, it may have scored
        # other steps apart from the trainer's loop too, so that their states lack the numbers.
        is_due = adapter.hooks.state.find_numbers(step) is not None
        is_extra = adapter.validation_cycle and is_last
        if not adapter.find_period() and step in result.best and not is_extra:
            rank = result.best.index(step)
            numbers = {**result.numbers[rank], cast(str, saver.monitor): result.scores[rank]}
            if not is_due and adapter.validation_cycle:
                save_within(adapter, trainer, saver, numbers)
                return
            values |= wrap_numbers(numbers)
            is_due = True
        is_due = is_due or private.saves_after_training(saver, trainer)
    if is_due and saver.monitor in (None, *values):
        private.save_best(saver, trainer, values)
    if is_last:
        private.save_last(saver, trainer, values)


def attach_module(adapter: LightningAdapter, trainer: Any) -> None:
    own, module = adapter.trainer, adapter.network
    trainer.state.fn, trainer.training = own.state.fn, True
    trainer.strategy.connect(module)
    private.attach_data(trainer, [adapter.loader], adapter.datamodule)
    for layer in module.modules():
        if isinstance(layer, adapter.library.LightningModule):
            layer.trainer = trainer
    trainer.callbacks = adapter.given_callbacks
    trainer.strategy.optimizers = own.optimizers
    trainer.strategy.lr_scheduler_configs = own.lr_scheduler_configs
    for name in "max_batches", "max_epochs", "epoch_progress":
        setattr(trainer.fit_loop, name, getattr(own.fit_loop, name))
    loop = trainer.fit_loop.epoch_loop
    loop.batch_progress = adapter.loop.epoch.batch_progress
    loop.automatic_optimization.optim_progress = adapter.loop.optimization.optim_progress
    private.share_loaders(own, trainer)


def load_progress(
    adapter: LightningAdapter, trainer: pl.Trainer, result: Result, step: int
) -> None:
    load_state(adapter, result, step)
    load_scored(adapter)
    adapter.loop.set_progress(step, has_ended=True)
    private.write_logged_step(trainer, step)
    trainer.should_stop = adapter.trainer.should_stop
    gathered = private.read_gathered(adapter.trainer)
    private.write_gathered(trainer, {name: dict(values) for name, values in gathered.items()})


def feed_loggers(adapter: LightningAdapter, trainer: pl.Trainer, result: Result) -> None:
    private.log_hyperparameters(adapter.library, trainer)
    later, is_whole = list_calls(f"{result.outputs}/logger") if result.outputs else ([], True)
    if not is_whole:
        print_note("the job's record of what hooks gave the logger is damaged, so a part is lost")
    for note in repeat_calls(trainer.logger, adapter.first_calls + later):
        print_note(note)
    adapter.own_logger = trainer.logger
    for logger in trainer.loggers:
        for step, metrics in adapter.history:
            logger.log_metrics(metrics, step)
        logger.save()


def call_end_hooks(
    adapter: LightningAdapter, trainer: pl.Trainer, callbacks: list[pl.Callback]
) -> None:
    with replace_attributes(trainer, callbacks=callbacks):
        for hook in "on_train_end", "on_fit_end":
            private.call_hooks(adapter.library, trainer, hook)
