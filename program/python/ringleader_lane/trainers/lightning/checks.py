"""Tells which hooks, callbacks and arguments of Lightning a job honours."""

from __future__ import annotations

from types import ModuleType
from typing import Any

import torch

from ...core.corrections import NAMESAKES, needs_correction
from ...core.messages import Plan
from ...core.objections import add_objection
from ...core.signatures import read_signature
from ..unsupported import Unsupported, list_overridden
from . import private

# These hooks run before the training, in a shard, or in a validation. They need no state of their
# own unless they are seen to have an effect, and no job can waive them.
STATELESS = (
    *("prepare_data", "setup", "configure_model", "on_fit_start", "on_train_start"),
    *("train_dataloader", "on_before_batch_transfer", "on_after_batch_transfer", "training_step"),
    *("configure_optimizers", "configure_gradient_clipping", "lr_scheduler_step"),
    *("configure_callbacks", "val_dataloader", "validation_step"),
    *("on_validation_start", "on_validation_epoch_start", "on_validation_batch_start"),
    *("on_validation_batch_end", "on_validation_epoch_end", "on_validation_end"),
    *("test_step", "test_dataloader", "predict_step", "predict_dataloader", "teardown"),
    *("freeze", "unfreeze", "load_from_checkpoint", "to_onnx", "to_torchscript", "from_datasets"),
)

# The job's Trainer gets these arguments.
FOLLOWED = (
    *("max_epochs", "max_steps", "min_epochs", "min_steps", "accumulate_grad_batches"),
    *("gradient_clip_val", "gradient_clip_algorithm", "limit_val_batches", "log_every_n_steps"),
    *("check_val_every_n_epoch", "val_check_interval", "num_sanity_val_steps", "default_root_dir"),
)
# These shorten an epoch, which only a job with what.program.nproc can.
LIMITS = ("limit_train_batches", "overfit_batches", "fast_dev_run")

# These arguments change no weight. The job has its own hardware, logs and checkpoints.
HARMLESS = (
    *("accelerator", "devices", "num_nodes", "callbacks", "logger", "benchmark", "deterministic"),
    *("enable_checkpointing", "enable_progress_bar", "enable_model_summary", "inference_mode"),
    *("enable_autolog_hparams", "limit_test_batches", "limit_predict_batches", "profiler"),
    *("detect_anomaly", "barebones", "model_registry", "suggest_integrations"),
    "use_distributed_sampler",  # the adapter compares it with the loader
)

BFLOAT16 = ("bf16-mixed", "bf16")
PRECISIONS = (32, "32", "32-true", *BFLOAT16)

PACKAGES = "lightning", "pytorch_lightning", "lightning_fabric"
# These callbacks only show or store what the job's curves, pages and checkpoints have.
SHOWING = (
    *("ProgressBar", "ModelSummary", "LearningRateMonitor", "DeviceStatsMonitor", "Checkpoint"),
    *("ThroughputMonitor", "SaveConfigCallback"),
)
# These decide by the clock, or train by themselves.
UNFIT = ("Timer", "BatchSizeFinder", "LearningRateFinder", "SpikeDetection")


def list_hooks(unsupported: Unsupported, owner: object, base: type) -> list[str]:
    """Mutes the waived hooks of a module or a data module, and returns those of the training."""
    for_others = [name for name in dir(base) if name.startswith(("on_test_", "on_predict_"))]
    of_torch = dir(torch.nn.Module) if isinstance(owner, torch.nn.Module) else []
    stateless = {*STATELESS, *for_others, *of_torch}
    return [
        name for name in unsupported.mute_waived(owner, base, stateless) if name not in stateless
    ]


def has_hook(owner: object, base: type, name: str) -> bool:
    return owner is not None and name in list_overridden(owner, base)


def choose_arguments(
    unsupported: Unsupported, library: ModuleType, given: dict[str, object]
) -> dict[str, object]:
    """Returns the arguments for the job's Trainer, and objects to those that it must lack."""
    parameters, chosen = read_signature(library.Trainer).parameters, {}
    for name, value in given.items():
        if name not in parameters:
            unsupported.add(name, "no argument of Lightning's Trainer")
        elif name in HARMLESS or is_default(name, value, parameters[name].default):
            continue
        elif name == "val_check_interval" and not isinstance(value, (int, float)):
            unsupported.add(
                name, "a time, and no clock decides a job's result", "each epoch has one"
            )
        elif name in FOLLOWED or (name in LIMITS and unsupported.plan["nproc"]):
            if name in ("max_epochs", "max_steps") or not unsupported.is_waived(name):
                chosen[name] = value
        elif name in LIMITS:
            unsupported.add(name, "want what.program.nproc", "each epoch has all examples")
        elif name != "sync_batchnorm" or is_spread(unsupported.plan, given):
            check_argument(unsupported, library, name, value)
    return chosen


def is_spread(plan: Plan, given: dict[str, Any]) -> bool:
    """Tells whether the examples of one round lie in several shards."""
    processes = plan["nproc"] or count_devices(given)
    return processes > 1 or bool(plan["shards"] > given.get("accumulate_grad_batches", 1))


def is_default(name: str, value: object, default: object) -> bool:
    if name == "limit_train_batches":
        return is_all(value)
    return bool(value == default) or (name == "plugins" and not value)


def check_argument(unsupported: Unsupported, library: ModuleType, name: str, value: object) -> None:
    if name == "precision":
        if value not in PRECISIONS:
            want = f"{value}; want one of {', '.join(map(repr, PRECISIONS))}"
            unsupported.add(name, want, "the job computes in float32")
    elif name == "strategy":
        kinds = library.strategies.DDPStrategy, library.strategies.SingleDeviceStrategy
        is_plain = type(value) in kinds and not private.has_comm_hook(value)
        if not is_plain and not (isinstance(value, str) and value.startswith("ddp")):
            shown = value if isinstance(value, str) else type(value).__name__
            unsupported.add(name, f"{shown}; want ddp", "each worker holds the whole model")
    elif name == "plugins":
        environment = library.plugins.ClusterEnvironment
        if not all(isinstance(plugin, environment) for plugin in list_values(value)):
            unsupported.add(name, "the job has its own precision and checkpoints")
    elif name == "sync_batchnorm":
        unsupported.add(name, "a shard sees no other", "each shard has its own statistics")
    else:
        unsupported.add(name, "an argument that the job does not follow")


def choose_callbacks(unsupported: Unsupported, callbacks: list[Any], base: type) -> list[Any]:
    """Returns the callbacks that the job calls."""
    chosen = []
    for callback in callbacks:
        kind = type(callback)
        names = name_library_classes(callback)
        if unsupported.is_waived(kind.__name__):
            continue
        if "Timer" in names and not private.has_duration(callback):
            unsupported.notes.append(f"trainer has a {kind.__name__}, which the job does not call")
        elif names.intersection(UNFIT):
            reason = "a callback that decides by the clock or by other steps than the job's"
            unsupported.add(kind.__name__, reason, "it is not called")
        elif "Checkpoint" in names and is_own_saver(callback, names, base):
            add_objection(
                f"checkpoints:{kind.__name__}",
                "trainer",
                f"trainer has a {kind.__name__}, a Checkpoint whose hooks the job does not call",
                "derive it from Callback or from ModelCheckpoint",
            )
        elif names.intersection(SHOWING):
            if not is_library_class(kind):
                unsupported.notes.append(
                    f"trainer has a {kind.__name__}, which the job does not call: it has its own "
                    "checkpoints and shows its own progress"
                )
        elif not has_namesake(kind) or needs_correction(NAMESAKES):
            unsupported.mute_waived(callback, base, ())
            chosen.append(callback)
    return chosen


def is_library_class(kind: type) -> bool:
    return kind.__module__.partition(".")[0] in PACKAGES


def name_library_classes(callback: object) -> set[str]:
    """Returns the names of a callback's classes that are Lightning's own."""
    return {kind.__name__ for kind in type(callback).__mro__ if is_library_class(kind)}


def is_own_saver(callback: object, names: set[str], base: type) -> bool:
    """Tells whether a callback saves in hooks of the user's, and not as a ModelCheckpoint."""
    hooks = {name for name in list_overridden(callback, base) if name.startswith("on_")}
    is_library = "ModelCheckpoint" in names or is_library_class(type(callback))
    return not is_library and bool(hooks - {"on_exception"})


def has_namesake(kind: type) -> bool:
    """Tells whether a base class only has the name of one of SHOWING.

    Version 0.13 skips such a callback, and the runs that it has begun must keep their weights.
    """
    bases = (base for base in kind.__mro__ if "lightning" in base.__module__.partition(".")[0])
    return any(base.__name__ in SHOWING for base in bases)


def describe_stop(library: ModuleType, callback: Any) -> dict[str, object] | None:
    """Returns what.stop for a callback, if that does the same."""
    if type(callback) is not library.callbacks.EarlyStopping:
        return None
    limits = callback.stopping_threshold, callback.divergence_threshold
    if callback.min_delta or limits != (None, None) or private.checks_after_training(callback):
        return None
    return {callback.mode: callback.monitor, "patience": max(callback.patience, 1)}


def is_all(limit: object) -> bool:
    """Tells whether a limit of batches is the fraction 1.0, and not one batch."""
    return limit is None or (isinstance(limit, float) and limit == 1)


def list_values(value: object) -> list[Any]:
    """Reads an argument that may be None, one object or several."""
    if hasattr(value, "__iter__") and hasattr(value, "__len__") and not isinstance(value, str):
        return list(value)
    return [] if value is None else [value]


def split_parts(library: ModuleType, parts: list[object]) -> tuple[dict[str, Any], list[Any], Any]:
    """Returns the arguments, the loaders and the data module of what trainer returns."""
    arguments, data = (
        (dict(parts[-1]), parts[1:-1]) if isinstance(parts[-1], dict) else ({}, parts[1:])
    )
    is_module = len(data) == 1 and isinstance(data[0], library.LightningDataModule)
    return (arguments, [], data[0]) if is_module else (arguments, data, None)


def count_devices(arguments: dict[str, Any]) -> int:
    """Returns the processes that the arguments name. The machine has no say, so "auto" is one."""
    devices, nodes = read_devices(arguments), int(arguments.get("num_nodes", 1))
    return nodes * max(devices if isinstance(devices, int) else len(devices), 1)


def read_devices(arguments: dict[str, Any]) -> int | list[int]:
    """Returns a count, or the indices that the arguments name."""
    devices = arguments.get("devices") or 1
    if isinstance(devices, str) and "," not in devices:
        return int(devices) if devices.isdigit() else 1
    if isinstance(devices, str):
        devices = devices.strip(", ").split(",")
    return devices if isinstance(devices, int) else list(map(int, devices))
