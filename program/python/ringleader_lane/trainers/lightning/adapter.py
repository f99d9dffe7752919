"""Trains a LightningModule with a Trainer of Lightning, whose loop the job turns step by step."""

from __future__ import annotations

import contextlib
import inspect
import math
import os
from collections.abc import Iterator, Mapping
from typing import Any

import torch

from ...core.errors import Refused
from ...core.functions import Functions
from ...core.messages import Plan
from ...core.seeds import keep_generators
from ..adapter import Computed, refuse_iterable
from ..attributes.owners import HOOKS
from ..hooks.batches import Batches
from ..hooks.effects import describe_model, describe_training
from ..hooks.host import Parts
from ..hooks.state import Report
from ..orders import count_replicas
from ..unsupported import list_overridden
from .base import LightningBase
from .checks import (
    BFLOAT16,
    choose_arguments,
    choose_callbacks,
    count_devices,
    describe_stop,
    has_hook,
    list_hooks,
    list_values,
    note_savers,
    split_parts,
)
from .logs import Logged, list_calls, read_results, write_results
from .loop import LightningLoop
from .parts import configure_parts
from .trainer import GATHERED, hide_advice, make_trainer

IN_SHARDS = (
    *("on_before_batch_transfer", "transfer_batch_to_device", "on_after_batch_transfer"),
    *("training_step", "log", "log_dict"),
)
MAX_BEST = 1000  # how.checkpoint.keep_best has a limit
# Attributes that Lightning sets while it trains.
OF_MODULE = ("_trainer", "_current_fx_name", "_metric_attributes", "_device", "_dtype")
# Those of the Trainer that it adds later, and those that hooks may set.
CLOCKED = ("_last_val_time", "_train_start_time")
SETTINGS = (
    *("gradient_clip_val", "gradient_clip_algorithm", "log_every_n_steps"),
    *("check_val_every_n_epoch", "val_check_batch"),
)


class LightningAdapter(LightningBase):
    keeps_modes = True

    def __init__(self, functions: Functions, plan: Plan, library: Any, parts: list[Any]) -> None:
        """library is lightning.pytorch or pytorch_lightning. parts are what trainer returns."""
        super().__init__(functions, plan)
        self.library, self.network = library, parts[0]
        self.arguments, data, self.datamodule = split_parts(library, parts)
        self.check_form(data)
        self.processes = plan["nproc"] or count_devices(self.arguments)
        self.has_bfloat16 = self.arguments.get("precision") in BFLOAT16
        self.history, self.fixed = [], {}
        overridden = set(list_overridden(self.network, library.LightningModule))
        self.watched = overridden & {"configure_gradient_clipping", "lr_scheduler_step"}
        self.shard_hooks = sorted(overridden.intersection(IN_SHARDS))
        self.own_hooks = list_hooks(self.objections, self.network, library.LightningModule)
        if self.datamodule is not None:
            self.own_hooks += list_hooks(
                self.objections, self.datamodule, library.LightningDataModule
            )
        chosen = choose_arguments(self.objections, library, self.arguments)
        with keep_generators(), hide_advice():
            self.trainer = make_trainer(self, chosen, self.arguments.get("logger") is not False)
        self.loop = LightningLoop(self)
        self.set_up(data)
        self.check_form(data)  # a hook may have chosen manual optimization
        self.open_loaders()

    def check_form(self, data: list[Any]) -> None:
        """Refuses what no job can waive."""
        problem = ""
        if not self.network.automatic_optimization:
            problem = (
                "a module with manual optimization, whose training_step calls backward and the "
                "optimizers; want automatic_optimization, or a program with loss and update"
            )
        elif "dataloader_iter" in inspect.signature(self.network.training_step).parameters:
            problem = "a training_step that takes dataloader_iter; want one that takes a batch"
        elif len(data) > 2:
            problem = (
                f"{len(data)} values as its data; want a LightningDataModule, or a DataLoader for "
                "the training and one for the validation"
            )
        if problem:
            raise Refused(f"trainer has {problem}", "trainer")

    def set_up(self, data: list[Any]) -> None:
        """Does what Trainer.fit does up to configure_model."""
        trainer, network = self.trainer, self.network
        trainer.state.fn = self.find("trainer.states", "TrainerFn").FITTING
        trainer.state.status = self.find("trainer.states", "TrainerStatus").RUNNING
        trainer.training = True
        trainer.strategy.connect(network)
        loaders = dict(zip(("train_dataloaders", "val_dataloaders"), data, strict=False))
        trainer._data_connector.attach_data(network, **loaders, datamodule=self.datamodule)
        trainer.callbacks = list_values(self.arguments.get("callbacks"))
        trainer._callback_connector._attach_model_callbacks()
        self.given_callbacks = trainer._callback_connector._reorder_callbacks(trainer.callbacks)
        self.stops = {id(c): describe_stop(self.library, c) for c in self.given_callbacks}
        trainer.callbacks = choose_callbacks(
            self.objections, self.given_callbacks, self.library.Callback
        )
        trainer._callback_connector._attach_model_logging_functions()
        trainer._data_connector.prepare_data()
        self.find("trainer.call", "_call_setup_hook")(trainer)
        self.find("trainer.call", "_call_configure_model")(trainer)
        for layer in network.modules():
            if isinstance(layer, self.library.LightningModule):
                layer.trainer = trainer

    def open_loaders(self) -> None:
        trainer, base = self.trainer, self.library.LightningModule
        source = trainer.fit_loop._data_source
        self.loader = source.dataloader() if source.is_defined() else None
        if not isinstance(self.loader, torch.utils.data.DataLoader):
            raise Refused(
                f"trainer has a {type(self.loader).__name__} as its training data; "
                "want one DataLoader",
                "trainer",
            )
        refuse_iterable(self.loader)
        if self.loader.batch_sampler is None:
            raise Refused("trainer has a DataLoader with batch_size=None; want a size", "trainer")
        # Lightning may add a function that seeds the loader's workers.
        source.instance, own = (
            self.loader,
            self.loader.worker_init_fn if self.loader.num_workers else None,
        )
        with keep_generators(), hide_advice():
            trainer.fit_loop.setup_data()
        self.loader, rounds = trainer.train_dataloader, trainer.num_training_batches
        self.loader.worker_init_fn = own
        size = getattr(self.loader.batch_sampler, "batch_size", None) or 1
        self.batches = Batches(self.plan, size, trainer.accumulate_grad_batches, self.processes)
        if rounds < len(self.loader):
            self.limit = rounds * size * self.processes
        self.validates = trainer.enable_validation and has_hook(
            self.network, base, "validation_step"
        )
        if self.validates:
            trainer.validating = True
            self.loop.validation.setup_data()
            trainer.training = True
            self.validates = not self.loop.validation.skip

    def has_validation(self) -> bool:
        return bool(self.validates or (self.plan["nproc"] and self.find_best()))

    def find_interval(self) -> int:
        """Returns the rounds between two validations."""
        interval = self.trainer.val_check_interval
        rounds = self.batches.count_epoch_rounds()
        return interval if isinstance(interval, int) else max(1, int(rounds * interval))

    def find_period(self) -> int | None:
        """Returns the steps between two validations of Lightning, or None if they vary."""
        per_epoch, epochs = self.batches.steps_per_epoch, self.trainer.check_val_every_n_epoch
        interval, rounds = self.find_interval(), self.batches.count_epoch_rounds()
        if not self.validates:
            return per_epoch if self.has_validation() else None
        if interval == rounds:
            return per_epoch * (epochs or 1)
        steps, rest = divmod(interval, self.batches.accumulated)
        if epochs is None:
            return None if rest or rounds % self.batches.accumulated else steps
        return steps if epochs == 1 and not rest and rounds % interval == 0 else None

    def list_savers(self) -> list[Any]:
        kind = self.library.callbacks.ModelCheckpoint
        savers = (c for c in self.given_callbacks if isinstance(c, kind) and c.save_top_k)
        return [c for c in savers if not self.objections.is_waived(type(c).__name__)]

    def find_best(self) -> dict[str, str] | None:
        """Returns how.checkpoint.best for the first ModelCheckpoint that has a monitor."""
        return next(({c.mode: c.monitor} for c in self.list_savers() if c.monitor), None)

    def count_best(self) -> int:
        ranked = (c for c in self.list_savers() if {c.mode: c.monitor} == self.find_best())
        return min(max(1, *(int(c.save_top_k) for c in ranked)), MAX_BEST)

    def list_stoppers(self) -> list[Any]:
        """Returns the callbacks for which what.stop can stand."""
        trainer = self.trainer
        is_delayed = (trainer.min_epochs or 0) > 1 or trainer.min_steps or not self.validates
        return [] if is_delayed else [c for c in trainer.callbacks if self.stops[id(c)]]

    def list_limits(self) -> list[tuple[int, str]]:
        """Returns the steps at which the trainer ends, each with its argument."""
        limits = (
            (self.trainer.max_epochs, self.batches.steps_per_epoch, "max_epochs"),
            (self.trainer.max_steps, 1, "max_steps"),
        )
        return [(n * unit, name) for n, unit, name in limits if n not in (None, -1)]

    def describe_job(self) -> dict[str, Any]:
        has_default = self.trainer.max_epochs is None and not self.list_limits()
        ends = [(1000 * self.batches.steps_per_epoch, "")] if has_default else self.list_limits()
        stops = [self.stops[id(callback)] for callback in self.list_stoppers()]
        return {
            "steps": min(ends)[0] if ends else 0,
            "period": self.find_period(),
            "stop": stops[0] if stops else None,
            "best": self.find_best(),
            "seed": int(os.environ.get("PL_GLOBAL_SEED", "1")),
        }

    def check_trainer(self) -> None:
        objections, trainer = self.objections, self.trainer
        if limits := self.list_limits():
            steps, name = min(limits)
            objections.check_steps(name, steps)
        if type(self.loader.batch_sampler) is torch.utils.data.BatchSampler:
            objections.check_batches("batch_size", self.batches)
        is_spread = count_replicas(getattr(self.loader, "sampler", None)) > 1
        if self.processes > 1 and not (
            is_spread or self.arguments.get("use_distributed_sampler", 1)
        ):
            reason = "each process would have all examples; want a DistributedSampler"
            objections.add("use_distributed_sampler", reason, "they share the examples")
        if (best := self.find_best()) and best != self.plan["best"]:
            objections.notes.append(
                f"trainer has a ModelCheckpoint with a monitor; to keep the best checkpoint, want "
                f"what.validate.every, how.checkpoint.keep_best, and how.checkpoint.best: {best}"
            )
        if best and self.plan["nproc"] and not self.find_period():
            objections.notes.append(
                "trainer validates at no fixed number of steps, so the job chooses its best "
                "checkpoint among the ends of epochs"
            )
        if self.functions.is_script:
            objections.notes += note_savers(self.list_savers(), best)
        elif "on_save_checkpoint" in self.own_hooks:
            objections.notes.append("trainer has on_save_checkpoint, which only an export calls")
        if not self.hooks.is_full and objections.validates_every(self.find_period()):
            same = [c for c in self.list_stoppers() if self.stops[id(c)] == self.plan["stop"]]
            trainer.callbacks = [c for c in trainer.callbacks if c not in same]
        owners = [(c, self.library.Callback) for c in trainer.callbacks]
        owners.append((self.network, self.library.LightningModule))
        if not self.functions.is_script and any(has_hook(*pair, "teardown") for pair in owners):
            objections.notes.append("trainer has teardown, which the job does not call")
        for callback in trainer.callbacks:
            self.own_hooks += list_overridden(callback, self.library.Callback)
        if self.own_hooks or trainer.callbacks or trainer.min_steps or trainer.min_epochs:
            self.hooks.become_full()

    def begin_training(self) -> None:
        trainer, batches = self.trainer, self.batches
        if trainer.max_epochs is None:  # with max_steps alone, Lightning has no limit of epochs
            epochs = math.ceil(self.steps / batches.steps_per_epoch)
            trainer.fit_loop.max_epochs = epochs if trainer.max_steps == -1 else -1
        trainer.fit_loop.max_batches = batches.count_own_rounds()
        trainer.val_check_batch = self.find_interval()
        self.begin_with_parts()
        for layer in self.network.modules() if self.hooks.is_full else ():
            if hasattr(layer, "_enable_compute_groups"):  # it would share states among metrics
                vars(layer).update(_enable_compute_groups=False, _groups_checked=False, _groups={})
        self.is_corrected = batches.has_trainers_sizes() and batches.accumulated > 1
        self.is_corrected &= not batches.is_even()
        self.may_differ = self.hooks.is_full or self.has_first_parts or self.validates
        self.may_differ |= batches.accumulated > 1 or bool(self.watched)

    def begin_with_parts(self) -> None:
        """Calls configure_optimizers and the hooks of the start."""
        flags, weights = (
            {p: p.requires_grad for p in self.network.parameters()},
            describe_model(self.network)[0],
        )
        with keep_generators():
            self.parts = self.make_parts()
        flags = {p: flag for p, flag in flags.items() if p.requires_grad != flag}
        model, *before = describe_training(self)
        self.fixed = self.read_fixed()
        self.loop.begin_fit()
        is_touched = model[0] != weights or list(describe_training(self)[1:]) != before
        self.has_first_parts = self.hooks.is_full or is_touched
        # The next call freezes them again. The first values of a job must not tell when it did.
        for p, flag in () if self.has_first_parts else flags.items():
            p.requires_grad_(flag)

    def add_owners(self) -> None:
        memory, trainer = self.hooks.memory, self.trainer
        memory.known.update(map(id, self.given_callbacks))
        memory.add_owner("trainer", trainer, HOOKS, {*vars(trainer), *CLOCKED} - set(SETTINGS))
        memory.known -= set(map(id, trainer.callbacks))
        for name, layer in self.network.named_modules(prefix="model"):
            if isinstance(layer, self.library.LightningModule):
                memory.add_owner(name, layer, HOOKS, OF_MODULE)
        memory.add_owner("datamodule", self.datamodule, HOOKS)
        for callback in trainer.callbacks:
            self.hooks.add_callback(callback, ("log", "log_dict"))

    def set_step(self, step: int) -> None:
        self.loop.set_progress(step)

    @contextlib.contextmanager
    def hold_progress(self) -> Iterator[None]:
        with contextlib.ExitStack() as block:
            for part in self.trainer.state, *self.loop.list_counters():
                block.callback(vars(part).update, dict(vars(part)))
            block.callback(
                setattr,
                self.loop.epoch,
                "_batches_that_stepped",
                self.loop.epoch._batches_that_stepped,
            )
            self.trainer.training = True
            yield

    def wishes_stop(self) -> bool:
        return bool(self.trainer.should_stop)

    def wish_stop(self, wished: bool) -> None:
        self.trainer.should_stop = wished

    def compute_loss(self, batch: Any, report: Report) -> Computed:
        trainer, step, shard = self.trainer, self.functions.step, self.functions.shard
        index = self.batches.find_first(step) + self.batches.find_round(step, shard)
        self.loop.set_round(index)
        self.logged = logged = Logged(self.find("core.module", "Metric"))
        try:
            batch = trainer.strategy.batch_to_device(self.network._on_before_batch_transfer(batch))
            arguments = trainer.fit_loop.epoch_loop._build_kwargs({}, batch, index)
            output = trainer.strategy.training_step(*arguments.values())
        finally:
            self.logged = None
        loss = output.get("loss") if isinstance(output, Mapping) else output
        if not isinstance(loss, torch.Tensor):
            raise Refused(
                f"training_step returned {type(loss).__name__} as its loss; want a tensor: "
                "a job skips no batch",
                "trainer",
            )
        if self.hooks.is_full or "full" in report or self.wishes_stop():
            named = output if isinstance(output, Mapping) else {"loss": loss}
            report["outputs"] = {n: x if is_number(x) else None for n, x in named.items()}
            report["logs"] = list_calls(logged, self.network)
            metrics = self.hooks.memory.list_metrics().items()
            report["computed"] = [name for name, m in metrics if m._computed is not None]
        weight = self.batches.weigh_shard(step, shard, self.batches.accumulated)
        return Computed(loss, None, weight, logged.reduce())

    def make_parts(self) -> Parts:
        fixed, self.fixed = self.fixed, {}
        parts = configure_parts(self, is_first=not fixed)
        self.fixed = fixed and self.read_fixed()
        return parts

    def run_step(self, step: int, rounds: list[list[Report]]) -> None:
        self.loop.run_step(step, rounds)

    def step_optimizer(self) -> None:
        self.network.configure_gradient_clipping(
            self.parts[0],
            gradient_clip_val=self.trainer.gradient_clip_val,
            gradient_clip_algorithm=self.trainer.gradient_clip_algorithm,
        )
        self.parts[0].step()
        self.loop.optimization.optim_progress.optimizer.step.increment_completed()

    def step_scheduler(self, scheduler: Any, metric: float | None) -> None:
        self.network.lr_scheduler_step(scheduler, metric)

    def read_library(self, for_shards: bool) -> dict[str, Any]:
        connector = self.trainer._logger_connector
        state = {name: vars(connector)[f"_{name}"] for name in GATHERED}
        own: dict[str, Any] = {"should_stop": bool(self.trainer.should_stop)}
        if not for_shards:
            own["results"] = read_results(self.trainer.fit_loop.epoch_loop._results)
            own["loop"] = connector._first_loop_iter, connector._current_fx
            own["history"] = self.history
        return state | own

    def write_library(self, state: dict[str, Any]) -> None:
        connector, results = (
            self.trainer._logger_connector,
            self.trainer.fit_loop.epoch_loop._results,
        )
        vars(connector).update({f"_{name}": state[name] for name in GATHERED})
        self.trainer.should_stop, self.history = state["should_stop"], state.get("history", [])
        write_results(results, state.get("results", []), self.network)
        connector._first_loop_iter, connector._current_fx = state.get("loop", (False, None))

    def validate(self, step: int) -> dict[str, Any]:
        self.loop.set_progress(step, has_ended=True)
        if not self.validates:
            return self.loop.read_numbers({})
        self.trainer.validating = True
        try:
            return self.loop.validate()
        finally:
            self.trainer.training = True

    def save_model(self, directory: str) -> None:
        self.loop.set_progress(self.functions.step)
        file = os.path.join(directory, "model.ckpt")
        self.library.Trainer.save_checkpoint(self.trainer, file, weights_only=True)


def is_number(value: Any) -> bool:
    return value.numel() == 1 if isinstance(value, torch.Tensor) else type(value) in (int, float)
