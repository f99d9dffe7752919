"""The private names of Lightning that a job uses. Check them against each new version.

The library has two packages, and a program may have neither, so this file imports none.
"""

from __future__ import annotations

import collections
import importlib
from collections.abc import Callable, Mapping
from types import ModuleType
from typing import TYPE_CHECKING, Any

import torch

from ...torch.unbatched import wrap_unbatched

if TYPE_CHECKING:
    import lightning.pytorch as pl
    from lightning.pytorch.callbacks import EarlyStopping, ModelCheckpoint, Timer
    from lightning.pytorch.trainer.connectors.logger_connector.logger_connector import (
        _LoggerConnector,
    )
    from lightning.pytorch.trainer.connectors.logger_connector.result import _ResultCollection
    from lightning.pytorch.utilities.types import LRSchedulerConfig
    from torch.utils.data import DataLoader

# Attributes that Lightning sets while it trains.
OF_LIGHTNING_MODULE = ("_trainer", "_current_fx_name", "_metric_attributes", "_device", "_dtype")
CLOCKED = ("_last_val_time", "_train_start_time")  # of the Trainer
# Properties of the Trainer. Its logger connector has their values, with an underscore.
GATHERED = ("callback_metrics", "logged_metrics", "progress_bar_metrics")
OF_RESULT = ("prog_bar", "logger", "on_step", "on_epoch", "add_dataloader_idx", "metric_attribute")
# Methods of the validation's loop, and of the epoch's.
VALIDATE_BATCH, END_VALIDATION = "_evaluation_step", "_on_evaluation_end"
IS_LAST_BATCH = "_num_ready_batches_reached"


def import_part(library: ModuleType, name: str) -> ModuleType:
    return importlib.import_module(f"{library.__name__}.{name}")


# Hooks and callbacks.


def attach_callbacks(trainer: pl.Trainer) -> list[pl.Callback]:
    """Adds those of configure_callbacks, and returns all in the order of their calls."""
    trainer._callback_connector._attach_model_callbacks()
    return trainer._callback_connector._reorder_callbacks(vars(trainer)["callbacks"])


def prepare_data(trainer: pl.Trainer) -> None:
    trainer._callback_connector._attach_model_logging_functions()
    trainer._data_connector.prepare_data()


def reset_seed(library: ModuleType) -> None:
    """Repeats the last call of seed_everything, if there was one."""
    import_part(library, "strategies.ddp").reset_seed()


def call_setup(library: ModuleType, trainer: pl.Trainer) -> None:
    """Calls setup and configure_model."""
    import_part(library, "trainer.call")._call_setup_hook(trainer)
    import_part(library, "trainer.call")._call_configure_model(trainer)


def call_hooks(library: ModuleType, trainer: pl.Trainer, name: str, *arguments: object) -> object:
    """Calls a hook of the callbacks, and returns the result of the module's."""
    calls = import_part(library, "trainer.call")
    calls._call_callback_hooks(trainer, name, *arguments)
    return calls._call_lightning_module_hook(trainer, name, *arguments)


def call_teardown(library: ModuleType, trainer: pl.Trainer) -> None:
    import_part(library, "trainer.call")._call_teardown_hook(trainer)


def call_training_step(trainer: pl.Trainer, batch: object, index: int) -> object:
    batch = trainer.lightning_module._on_before_batch_transfer(batch)
    batch = trainer.strategy.batch_to_device(batch)
    arguments = trainer.fit_loop.epoch_loop._build_kwargs(collections.OrderedDict(), batch, index)
    return trainer.strategy.training_step(*arguments.values())


def find_trainer(module: pl.LightningModule) -> pl.Trainer | None:
    return module._trainer


def split_optimizers(
    library: ModuleType, returned: object, check: Callable[[list[torch.optim.Optimizer]], None]
) -> tuple[list[torch.optim.Optimizer], list[LRSchedulerConfig]]:
    """Reads what configure_optimizers has returned. check precedes the library's own errors."""
    module = import_part(library, "core.optimizer")
    optimizers, schedulers, monitor = module._configure_optimizers(returned)
    check(optimizers)
    return optimizers, module._configure_schedulers_automatic_opt(schedulers, monitor)


def has_comm_hook(strategy: object) -> bool:
    return getattr(strategy, "_ddp_comm_hook", None) is not None


def has_duration(timer: Timer) -> bool:
    return timer._duration is not None


def checks_after_training(stopper: EarlyStopping) -> bool:
    return bool(stopper._check_on_train_epoch_end)


# Data.


def attach_data(
    trainer: pl.Trainer, loaders: list[object], datamodule: pl.LightningDataModule | None
) -> None:
    """loaders may have that of the training, and then that of the validation."""
    named = dict(zip(("train_dataloaders", "val_dataloaders"), loaders, strict=False))
    trainer._data_connector.attach_data(trainer.lightning_module, **named, datamodule=datamodule)


def fix_loader(trainer: pl.Trainer) -> object:
    """Returns the training's loader or None. The Trainer will not ask for another one."""
    source = trainer.fit_loop._data_source
    source.instance = wrap_unbatched(source.dataloader() if source.is_defined() else None)
    return source.instance


def spread_sampler(library: ModuleType, loader: object, overfits: float, nproc: int) -> object:
    """Returns the sampler that the first of some processes would get."""
    module = import_part(library, "trainer.connectors.data_connector")
    return module._get_distributed_sampler(loader, True, overfits, num_replicas=nproc, rank=0)


def replace_sampler(library: ModuleType, loader: object, sampler: object) -> object:
    return import_part(library, "utilities.data")._update_dataloader(loader, sampler)


def find_wrapped(loader: DataLoader[object]) -> object:
    """Returns the sampler in a loader's DistributedSamplerWrapper, or None."""
    sampler: Any = getattr(loader.batch_sampler, "sampler", None)
    is_wrapper = type(sampler).__name__ == "DistributedSamplerWrapper"
    return sampler.dataset._sampler if is_wrapper and "lightning" in sampler.__module__ else None


def share_loaders(source: pl.Trainer, to: pl.Trainer) -> None:
    to.fit_loop._combined_loader = source.fit_loop._combined_loader
    own, other = source.fit_loop.epoch_loop.val_loop, to.fit_loop.epoch_loop.val_loop
    other._combined_loader, other._max_batches = own._combined_loader, own._max_batches


# The loops.


def read_logged_step(trainer: pl.Trainer) -> int:
    return trainer.fit_loop.epoch_loop._batches_that_stepped


def write_logged_step(trainer: pl.Trainer, step: int) -> None:
    trainer.fit_loop.epoch_loop._batches_that_stepped = step


def can_stop(trainer: pl.Trainer) -> bool:
    return trainer.fit_loop._can_stop_early


def run_sanity_check(trainer: pl.Trainer) -> None:
    trainer._run_sanity_check()


def list_validation_loaders(trainer: pl.Trainer) -> list[object]:
    loaders = trainer.fit_loop.epoch_loop.val_loop._combined_loader
    return [] if loaders is None else list(loaders.flattened)


def isolate_tuner(tuner: Any, folder: str) -> None:
    """Keeps the search of a Tuner from the script's folders."""
    tuner._trainer._default_root_dir = folder


def choose_gpu(trainer: pl.Trainer, index: int) -> None:
    vars(trainer.strategy)["_root_device"] = torch.device("cuda", index)


def limit_validation(trainer: pl.Trainer, batches: int) -> None:
    limits = trainer.fit_loop.epoch_loop.val_loop._max_batches
    limits[:] = [min(limit, batches) for limit in limits]


def is_in_validation_batch(trainer: pl.Trainer) -> bool:
    return trainer.validating and trainer._logger_connector._first_loop_iter is not None


# Logged values.


def find_connector(trainer: pl.Trainer) -> _LoggerConnector:
    return trainer._logger_connector


def find_validation_results(trainer: pl.Trainer) -> _ResultCollection:
    return trainer.fit_loop.epoch_loop.val_loop._results


def read_gathered(trainer: pl.Trainer) -> dict[str, Any]:
    """Unlike the properties, it computes nothing."""
    return {name: vars(trainer._logger_connector)[f"_{name}"] for name in GATHERED}


def write_gathered(trainer: pl.Trainer, values: Mapping[str, object]) -> None:
    vars(trainer._logger_connector).update({f"_{name}": values[name] for name in GATHERED})


def read_position(trainer: pl.Trainer) -> tuple[bool | None, str | None]:
    """Returns whether the logs are in a first batch, and the hook that has logged last."""
    return trainer._logger_connector._first_loop_iter, trainer._logger_connector._current_fx


def write_position(trainer: pl.Trainer, position: tuple[bool | None, str | None]) -> None:
    trainer._logger_connector._first_loop_iter, trainer._logger_connector._current_fx = position


def read_results(trainer: pl.Trainer) -> list[dict[str, Any]]:
    """Returns the values that Lightning gathers for the means of an epoch."""
    entries = []
    for result in trainer.fit_loop.epoch_loop._results.values():
        meta, names = result.meta, [*result._defaults, "_forward_cache", "has_reset"]
        options = {name: getattr(meta, name) for name in OF_RESULT}
        options |= {"fx": meta.fx, "name": meta.name, "reduce_fx": meta.reduce_fx.__name__}
        options |= {"rank_zero_only": meta.sync.rank_zero_only, "enable_graph": meta.enable_graph}
        entries.append({"options": options, "sums": {n: getattr(result, n) for n in names}})
    return entries


def write_results(trainer: pl.Trainer, entries: list[dict[str, Any]]) -> None:
    results, module = trainer.fit_loop.epoch_loop._results, trainer.lightning_module
    results.clear()
    for entry in entries:
        options, sums = entry["options"], entry["sums"]
        name = options["metric_attribute"]
        value = module.get_submodule(name) if name else sums["value"]
        results.log(
            value=value, batch_size=1, sync_dist_fn=module.trainer.strategy.reduce, **options
        )
        vars(results[f"{options['fx']}.{options['name']}"]).update(sums)


def log_hyperparameters(library: ModuleType, trainer: pl.Trainer) -> None:
    import_part(library, "loggers.utilities")._log_hyperparams(trainer)


def find_used_logs(trainer: pl.Trainer) -> str:
    """Returns the logger's log_dir if it has been chosen, or "". Reading it would choose one."""
    is_chosen = getattr(trainer.logger, "_version", None) is not None
    return str(getattr(trainer.logger, "log_dir", "") or "") if is_chosen else ""


def read_logger_name(trainer: pl.Trainer) -> str:
    """Returns the name that a logger was given. Its property may ask a server."""
    name = getattr(trainer.logger, "_name", "")
    return name if isinstance(name, str) else ""


# ModelCheckpoint.


def read_intervals(saver: ModelCheckpoint) -> tuple[int, int, bool]:
    """Returns the steps and the epochs between two saves, and whether the clock decides instead."""
    return saver._every_n_train_steps, saver._every_n_epochs, bool(saver._train_time_interval)


def has_interval(saver: ModelCheckpoint) -> bool:
    is_timed = saver._every_n_train_steps or saver._train_time_interval
    return bool(is_timed) or saver._every_n_epochs != 1


def read_candidates(saver: ModelCheckpoint, trainer: pl.Trainer) -> dict[str, torch.Tensor]:
    return saver._monitor_candidates(trainer)


def saves_after_training(saver: ModelCheckpoint, trainer: pl.Trainer) -> bool:
    return saver._should_save_on_train_epoch_end(trainer)


def save_best(saver: ModelCheckpoint, trainer: pl.Trainer, values: dict[str, torch.Tensor]) -> None:
    saver._save_topk_checkpoint(trainer, values)


def save_last(saver: ModelCheckpoint, trainer: pl.Trainer, values: dict[str, torch.Tensor]) -> None:
    saver._save_last_checkpoint(trainer, values)


def find_last_checkpoint(trainer: pl.Trainer) -> str | None:
    savers = (c for c in trainer.checkpoint_callbacks if hasattr(c, "_find_last_checkpoints"))
    return max((path for c in savers for path in c._find_last_checkpoints(trainer)), default=None)
