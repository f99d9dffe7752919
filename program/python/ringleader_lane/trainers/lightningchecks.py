"""Tells which hooks, callbacks and arguments of Lightning a job honours."""

from __future__ import annotations

import inspect
from typing import Any

import torch

from .objections import ADVISE_BEST, Objections, list_overridden

# The adapter calls these hooks.
CALLED = (
    *("prepare_data", "setup", "configure_model", "on_fit_start", "on_train_start"),
    *("train_dataloader", "on_before_batch_transfer", "on_after_batch_transfer", "training_step"),
    *("configure_optimizers", "configure_gradient_clipping", "lr_scheduler_step"),
    *("configure_callbacks", "val_dataloader", "validation_step"),
    *("on_validation_start", "on_validation_epoch_start", "on_validation_batch_start"),
    *("on_validation_batch_end", "on_validation_epoch_end", "on_validation_end"),
)

# Trainer.fit does not call these methods either, or only to free what the end of a process frees.
UNUSED = (
    *("test_step", "test_dataloader", "predict_step", "predict_dataloader", "teardown"),
    *("freeze", "unfreeze", "load_from_checkpoint", "to_onnx", "to_torchscript", "from_datasets"),
)

# The adapter follows these arguments of the Trainer, or compares them with the job.
FOLLOWED = (
    *("max_epochs", "max_steps", "accumulate_grad_batches", "devices", "num_nodes", "callbacks"),
    *("gradient_clip_val", "gradient_clip_algorithm", "limit_val_batches", "logger"),
    *("check_val_every_n_epoch", "val_check_interval"),
)

# These arguments change no weight. The job has its own hardware, logs and checkpoints.
HARMLESS = (
    *("accelerator", "default_root_dir", "log_every_n_steps", "num_sanity_val_steps", "benchmark"),
    *("enable_checkpointing", "enable_progress_bar", "enable_model_summary", "deterministic"),
    *("enable_autolog_hparams", "inference_mode", "limit_test_batches", "limit_predict_batches"),
)

BFLOAT16 = ("bf16-mixed", "bf16")

# Values of other arguments that a job honours, beside the default.
VALUES: dict[str, tuple[Any, ...]] = {
    "precision": (32, "32", "32-true", *BFLOAT16),
    "strategy": ("ddp", "ddp_spawn", "ddp_find_unused_parameters_true"),
}

# These callbacks only show what the job's curves and pages show.
SHOWING = (
    *("TQDMProgressBar", "RichProgressBar", "ModelSummary", "RichModelSummary"),
    *("LearningRateMonitor", "DeviceStatsMonitor"),
)


def check_hooks(objections: Objections, owner: Any, base: type) -> None:
    """owner is a LightningModule or a LightningDataModule, and base is that class."""
    for_others = [name for name in dir(base) if name.startswith(("on_test_", "on_predict_"))]
    of_torch = dir(torch.nn.Module) if isinstance(owner, torch.nn.Module) else []
    objections.check_methods(owner, base, {*CALLED, *UNUSED, *for_others, *of_torch})


def has_hook(owner: Any, base: type, name: str) -> bool:
    return owner is not None and name in list_overridden(owner, base)


def check_arguments(objections: Objections, library: Any, arguments: dict[str, Any]) -> None:
    parameters = inspect.signature(library.Trainer).parameters
    for name, value in arguments.items():
        if name not in parameters:
            objections.add(name, "no argument of Lightning's Trainer")
        elif name in FOLLOWED or name in HARMLESS or value == parameters[name].default:
            continue
        elif name in VALUES and value not in VALUES[name]:
            objections.add(name, f"{value}; want one of {', '.join(map(repr, VALUES[name]))}")
        elif name not in VALUES and not (name == "limit_train_batches" and is_all(value)):
            objections.add(name, "an argument that the job does not follow")
    for logger in list_values(arguments.get("logger")):
        if type(logger) not in (bool, library.loggers.CSVLogger, library.loggers.TensorBoardLogger):
            objections.add("logger", f"a {type(logger).__name__}; logged values become curves")
    limits = {
        "max_epochs": (arguments.get("max_epochs"), objections.steps_per_epoch),
        "max_steps": (arguments.get("max_steps"), 1),
    }
    ends = [(n * unit, name) for name, (n, unit) in limits.items() if n not in (None, -1)]
    if ends:
        steps, name = min(ends)
        objections.check_steps(name, steps)


def check_callback(objections: Objections, library: Any, callback: Any, period: int | None) -> None:
    """period has the steps between two validations."""
    known, kind = library.callbacks, type(callback)
    if kind is known.EarlyStopping:
        limits = callback.stopping_threshold, callback.divergence_threshold
        if callback.min_delta or limits != (None, None) or callback._check_on_train_epoch_end:
            objections.add(kind.__name__, "what.stop has only a number of validations and patience")
        else:
            stop = {callback.mode: callback.monitor, "patience": max(callback.patience, 1)}
            objections.check_stop(kind.__name__, stop, period)
    elif kind is known.ModelCheckpoint:
        if callback.monitor is not None:
            objections.add(kind.__name__, ADVISE_BEST)
    elif not any(kind is getattr(known, name) for name in SHOWING):
        objections.add(kind.__name__, "a callback that the job does not call")


def is_all(limit: Any) -> bool:
    """Tells whether a limit of batches is the fraction 1.0, and not one batch."""
    return limit is None or (isinstance(limit, float) and limit == 1)


def list_values(value: Any) -> list[Any]:
    """Reads an argument that may be None, one object or several."""
    if isinstance(value, (list, tuple)):
        return list(value)
    return [] if value is None else [value]
