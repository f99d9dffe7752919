"""Leaves a script's Trainer of Lightning as fit would."""

from __future__ import annotations

from typing import Any

from ..trainers.deferred import replace_attributes
from ..trainers.lightning import LightningAdapter
from ..trainers.lightningtrainer import GATHERED
from .loading import Trained, load_state


def finish_fit(
    adapter: LightningAdapter, trainer: Any, last: Trained, best: Trained | None
) -> None:
    """trainer is the script's. The adapter has one of its own, which has called the hooks."""
    own, module = adapter.trainer, adapter.network
    called = own.callbacks
    attach_module(adapter, trainer)
    others = [callback for callback in trainer.callbacks if callback not in called]
    savers = [c for c in others if isinstance(c, adapter.library.callbacks.ModelCheckpoint)]
    for callback in others:
        if callback in savers or "SaveConfig" in str(type(callback).__mro__):
            callback.setup(trainer, module, stage="fit")
    for trained in [best, last] if best and best[0] != last[0] else [last]:
        load_progress(adapter, trainer, trained)
        for saver in savers if not trainer.fast_dev_run else ():
            values = saver._monitor_candidates(trainer)
            if saver.monitor in values or (saver.monitor is None and trained is last):
                saver._save_topk_checkpoint(trainer, values)
            if trained is last:
                saver._save_last_checkpoint(trainer, values)
    progress = trainer.fit_loop.epoch_progress
    for counts in progress.total, progress.current:
        counts.processed = counts.completed = counts.ready
    feed_loggers(adapter, trainer)
    # The job has called the hooks of the end, but with other folders and loggers.
    call_end_hooks(adapter, trainer, called)
    load_state(adapter, last)
    with replace_attributes(trainer, callbacks=called):
        adapter.find("trainer.call", "_call_teardown_hook")(trainer)
    trainer.state.status = adapter.find("trainer.states", "TrainerStatus").FINISHED
    trainer.state.stage = None


def attach_module(adapter: LightningAdapter, trainer: Any) -> None:
    own, module = adapter.trainer, adapter.network
    trainer.state.fn, trainer.training = own.state.fn, True
    trainer.strategy.connect(module)
    trainer._data_connector.attach_data(module, adapter.loader, datamodule=adapter.datamodule)
    for layer in module.modules():
        if isinstance(layer, adapter.library.LightningModule):
            layer.trainer = trainer
    trainer.callbacks = adapter.given_callbacks
    trainer.strategy.optimizers = own.optimizers
    trainer.strategy.lr_scheduler_configs = own.lr_scheduler_configs
    for name in "_combined_loader", "max_batches", "max_epochs", "epoch_progress":
        setattr(trainer.fit_loop, name, getattr(own.fit_loop, name))
    loop = trainer.fit_loop.epoch_loop
    loop.batch_progress = adapter.loop.epoch.batch_progress
    loop.automatic_optimization.optim_progress = adapter.loop.optimization.optim_progress
    for name in "_combined_loader", "_max_batches":
        setattr(loop.val_loop, name, getattr(adapter.loop.validation, name))


def load_progress(adapter: LightningAdapter, trainer: Any, trained: Trained) -> None:
    load_state(adapter, trained)
    adapter.loop.set_progress(trained[0], has_ended=True)
    trainer.fit_loop.epoch_loop._batches_that_stepped = trained[0]
    trainer.should_stop = adapter.trainer.should_stop
    for name in GATHERED:
        setattr(
            trainer._logger_connector,
            f"_{name}",
            dict(getattr(adapter.trainer._logger_connector, f"_{name}")),
        )


def feed_loggers(adapter: LightningAdapter, trainer: Any) -> None:
    adapter.find("loggers.utilities", "_log_hyperparams")(trainer)
    for logger in trainer.loggers:
        for step, metrics in adapter.history:
            logger.log_metrics(metrics, step)
        logger.save()


def call_end_hooks(adapter: LightningAdapter, trainer: Any, callbacks: list[Any]) -> None:
    with replace_attributes(trainer, callbacks=callbacks):
        for hook in "on_train_end", "on_fit_end":
            adapter.find("trainer.call", "_call_callback_hooks")(trainer, hook)
            adapter.find("trainer.call", "_call_lightning_module_hook")(trainer, hook)
