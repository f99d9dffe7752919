"""Trains a LightningModule. The hooks are called in the order of Lightning's Trainer.fit."""

from __future__ import annotations

import contextlib
import functools
import importlib
import inspect
import itertools
import math
from collections.abc import Iterator, Mapping
from typing import Any

import torch

from ..runtime.errors import Refused
from ..runtime.functions import Functions
from ..runtime.messages import Plan
from .adapter import Adapter
from .attached import AttachedTrainer, Logged
from .lightningchecks import (
    BFLOAT16,
    check_arguments,
    check_callback,
    check_hooks,
    has_hook,
    is_all,
    list_values,
)
from .objections import Objections


class LightningAdapter(Adapter):
    keeps_modes = True

    def __init__(self, functions: Functions, plan: Plan, library: Any, parts: list[Any]) -> None:
        """library is lightning.pytorch or pytorch_lightning. parts are what trainer returns."""
        super().__init__(functions, plan)
        self.library, self.network = library, parts[0]
        self.arguments: dict[str, Any] = dict(parts.pop()) if isinstance(parts[-1], dict) else {}
        data = parts[1:]
        is_module = len(data) == 1 and isinstance(data[0], library.LightningDataModule)
        self.datamodule = data.pop() if is_module else None
        self.check_form(data)
        self.hooks = Objections(plan, 0, 0)  # found before the adapter replaces log
        check_hooks(self.hooks, self.network, library.LightningModule)
        if self.datamodule is not None:
            check_hooks(self.hooks, self.datamodule, library.LightningDataModule)
        self.metric_class = self.find("core.module", "Metric")
        self.logged = Logged(self.metric_class)
        self.trainer: Any = self.attach_trainer()
        for hook, arguments in ("prepare_data", {}), ("setup", {"stage": "fit"}):
            for owner in self.datamodule, self.network:
                if owner is not None:
                    getattr(owner, hook)(**arguments)
        self.network.configure_model()
        self.check_form(data)  # a hook may have chosen manual optimization
        self.attach_layers()
        self.open_loaders(data)

    def find(self, module: str, name: str) -> Any:
        """Returns a class or a function from a module of Lightning."""
        return getattr(importlib.import_module(f"{self.library.__name__}.{module}"), name)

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

    def attach_trainer(self) -> AttachedTrainer:
        given, trainer = self.arguments, AttachedTrainer()
        devices = given.get("devices")
        if isinstance(devices, str) and devices.isdigit():
            devices = int(devices)
        devices = len(devices) if isinstance(devices, (list, tuple)) else devices
        devices = devices if isinstance(devices, int) and devices > 0 else 1
        logger = (
            None if given.get("logger") is False else self.find("loggers.logger", "DummyLogger")()
        )
        clipping = self.find("utilities.enums", "GradClipAlgorithmType")
        algorithm = given.get("gradient_clip_algorithm")
        vars(trainer).update(
            accumulate_grad_batches=given.get("accumulate_grad_batches", 1),
            num_devices=devices,
            num_nodes=given.get("num_nodes", 1),
            world_size=devices * given.get("num_nodes", 1),
            global_rank=0,
            local_rank=0,
            is_global_zero=True,
            global_step=0,
            current_epoch=0,
            max_steps=given.get("max_steps", -1),
            model=self.network,
            lightning_module=self.network,
            datamodule=self.datamodule,
            logger=logger,
            loggers=[] if logger is None else [logger],
            progress_bar_callback=None,
            precision_plugin=self.library.plugins.Precision(),
            gradient_clip_val=given.get("gradient_clip_val"),
            gradient_clip_algorithm=algorithm and clipping(algorithm.lower()),
            training=True,
            validating=False,
            sanity_checking=False,
            testing=False,
            predicting=False,
        )
        if given.get("max_epochs") is not None:
            vars(trainer).update(max_epochs=given["max_epochs"])
        for owner in self.network, self.datamodule:
            if owner is not None:
                owner.trainer = trainer
        return trainer

    def attach_layers(self) -> None:
        """Gives the module, and those inside it, the trainer and a log that the adapter reads."""
        names = list(inspect.signature(self.library.LightningModule.log).parameters)[3:]

        # A copy of the module shares a function, and would copy the object of a method.
        def log(name: str, value: Any, *arguments: Any, **options: Any) -> None:
            self.logged.add(name, value, {**dict(zip(names, arguments, strict=False)), **options})

        for layer in self.network.modules():
            if isinstance(layer, self.library.LightningModule):
                layer.trainer, layer.log = self.trainer, log
        self.metrics = [x for x in self.network.modules() if isinstance(x, self.metric_class)]

    def find_hook(self, name: str) -> Any:
        """Returns the data module's hook, or else the module's, or None if neither has one."""
        if has_hook(self.datamodule, self.library.LightningDataModule, name):
            return getattr(self.datamodule, name)
        is_own = has_hook(self.network, self.library.LightningModule, name)
        return getattr(self.network, name) if is_own else None

    def open_loaders(self, data: list[Any]) -> None:
        def open_loader(at: int, name: str) -> Any:
            given, hook = data[at] if at < len(data) else None, self.find_hook(name)
            return hook() if given is None and hook else given

        self.loader = self.trainer.train_dataloader = open_loader(0, "train_dataloader")
        if not isinstance(self.loader, torch.utils.data.DataLoader):
            raise Refused(
                f"trainer has a {type(self.loader).__name__} as its training data; "
                "want one DataLoader",
                "trainer",
            )
        if self.loader.batch_sampler is None:
            raise Refused("trainer has a DataLoader with batch_size=None; want a size", "trainer")
        self.transfers = [
            hook
            for name in ("on_before_batch_transfer", "on_after_batch_transfer")
            if (hook := self.find_hook(name))
        ]
        validates = has_hook(self.network, self.library.LightningModule, "validation_step")
        validates &= self.arguments.get("limit_val_batches") != 0
        loaders = open_loader(1, "val_dataloader") if validates else None
        self.val_loaders = (
            list(loaders.values()) if isinstance(loaders, dict) else list_values(loaders)
        )
        if self.val_loaders:
            self.evaluate = self.validate

    def find_period(self) -> int | None:
        """Returns the steps between two validations of Lightning, or None if they vary."""
        per_epoch = self.functions.steps_per_epoch
        epochs = self.arguments.get("check_val_every_n_epoch", 1)
        batches = self.arguments.get("val_check_interval")
        if not self.val_loaders:
            return None
        if is_all(batches):
            return epochs and int(epochs * per_epoch)
        if not isinstance(batches, int) or batches % self.trainer.accumulate_grad_batches:
            return None
        steps: int = batches // self.trainer.accumulate_grad_batches
        return steps if epochs is None or (epochs == 1 and per_epoch % steps == 0) else None

    def check_trainer(self, objections: Objections) -> None:
        objections.found.update(self.hooks.found)
        check_arguments(objections, self.library, self.arguments)
        callbacks = self.arguments.get("callbacks"), self.network.configure_callbacks()
        for callback in itertools.chain(*map(list_values, callbacks)):
            check_callback(objections, self.library, callback, self.find_period())
        objections.check_methods(self.loader, torch.utils.data.DataLoader, ())
        if type(self.loader).__iter__ is not torch.utils.data.DataLoader.__iter__:
            objections.add("__iter__", f"the job does not iterate a {type(self.loader).__name__}")
        objections.check_loader(self.loader)
        if size := getattr(self.loader.batch_sampler, "batch_size", None):
            batches = self.trainer.accumulate_grad_batches * self.trainer.world_size
            objections.check_batch("batch_size", size * batches)

    def begin_training(self) -> None:
        steps, per_epoch = self.functions.steps, self.functions.steps_per_epoch
        self.trainer.estimated_stepping_batches = steps
        self.trainer.num_training_batches = math.ceil(len(self.loader) / self.trainer.world_size)
        # With max_steps alone, Lightning has no limit of epochs.
        epochs = math.ceil(steps / per_epoch) if self.trainer.max_steps == -1 else -1
        vars(self.trainer).setdefault("max_epochs", epochs)
        self.network.on_fit_start()
        self.network.on_train_start()

    def set_step(self, step: int) -> None:
        self.trainer.global_step = step
        self.trainer.current_epoch = step // self.functions.steps_per_epoch
        self.logged = Logged(self.metric_class)

    @contextlib.contextmanager
    def measure(self) -> Iterator[None]:
        """Surrounds a shard or a validation. A metric keeps nothing for the next one."""
        try:
            yield
        finally:
            for metric in self.metrics:
                metric.reset()

    def call_step(self, step: Any, batch: Any, *indices: int) -> Any:
        """Calls training_step or validation_step, which need not take the indices."""
        parameters = inspect.signature(step).parameters.values()
        if all(p.kind is not p.VAR_POSITIONAL for p in parameters):
            indices = indices[: sum(p.kind <= p.POSITIONAL_OR_KEYWORD for p in parameters) - 1]
        if self.arguments.get("precision") not in BFLOAT16:
            return step(batch, *indices)
        with torch.autocast(self.find_device().type, torch.bfloat16, cache_enabled=False):
            return step(batch, *indices)

    def transfer_batch(self, batch: Any, loader: int) -> Any:
        for hook in self.transfers:
            batch = hook(batch, loader)
        return batch

    def compute_loss(self, batch: Any) -> tuple[torch.Tensor, None, Mapping[str, Any]]:
        place = self.trainer.global_step % self.functions.steps_per_epoch
        index = place * self.trainer.accumulate_grad_batches
        with self.measure():
            output = self.call_step(
                self.network.training_step, self.transfer_batch(batch, 0), index
            )
            logged = self.logged.reduce()
        loss = output.get("loss") if isinstance(output, Mapping) else output
        if not isinstance(loss, torch.Tensor):
            raise Refused(
                f"training_step returned {type(loss).__name__} as its loss; want a tensor: "
                "a job skips no batch",
                "trainer",
            )
        return loss, None, logged

    def make_optimizer(self, objections: Objections) -> tuple[Any, list[dict[str, Any]]]:
        read = functools.partial(self.find, "core.optimizer")
        returned = self.network.configure_optimizers()
        optimizers, schedulers, monitor = read("_configure_optimizers")(returned or [])
        if len(optimizers) != 1:
            raise Refused(
                f"configure_optimizers returned {len(optimizers)} optimizers; want one", "trainer"
            )
        closure = inspect.signature(optimizers[0].step).parameters.get("closure")
        if closure is not None and closure.default is closure.empty:
            raise Refused(
                f"configure_optimizers returned a {type(optimizers[0]).__name__}, which needs a "
                "closure; want an optimizer that takes one gradient a step",
                "trainer",
            )
        configs = []
        for given in read("_configure_schedulers_automatic_opt")(schedulers, monitor):
            config = {key: getattr(given, key) for key in ("scheduler", "interval", "frequency")}
            if given.reduce_on_plateau:
                name = type(given.scheduler).__name__
                if name in self.plan["waive"]:
                    continue
                unit = self.functions.steps_per_epoch if given.interval == "epoch" else 1
                objections.check_validation(
                    name, given.frequency * unit if self.val_loaders else None
                )
                config.update(monitor=given.monitor, reduce_on_plateau=True)
            configs.append(config)
        return optimizers[0], configs

    def step_optimizer(self, optimizer: Any) -> None:
        self.network.configure_gradient_clipping(
            optimizer,
            gradient_clip_val=self.trainer.gradient_clip_val,
            gradient_clip_algorithm=self.trainer.gradient_clip_algorithm,
        )
        optimizer.step()
        self.trainer.global_step += 1

    def step_scheduler(self, scheduler: Any, metric: float | None) -> None:
        self.network.lr_scheduler_step(scheduler, metric)

    def validate(self, model: Any, config: Any, step: int) -> dict[str, float]:
        """Is evaluate for a module that has a validation."""
        self.set_step(step)
        # Lightning validates before it counts the epoch.
        self.trainer.current_epoch = max(step - 1, 0) // self.functions.steps_per_epoch
        self.trainer.training, self.trainer.validating = False, True
        try:
            with self.measure():
                self.network.on_validation_start()
                self.network.on_validation_epoch_start()
                for number in range(len(self.val_loaders)):
                    self.validate_loader(number)
                self.logged.suffix, self.logged.count_batch = "", lambda: 1
                self.network.on_validation_epoch_end()
                numbers = self.logged.reduce()
                self.network.on_validation_end()
                return numbers
        finally:
            self.trainer.training, self.trainer.validating = True, False

    def has_validation_hooks(self) -> bool:
        return bool(self.val_loaders)

    def validate_briefly(self, step: int) -> None:
        self.arguments["limit_val_batches"] = 2  # as in Lightning's sanity check
        with torch.no_grad():
            self.validate(self.network, None, step)

    def validate_loader(self, number: int) -> None:
        loader, device = self.val_loaders[number], self.find_device()
        which = [number] if len(self.val_loaders) > 1 else []
        self.logged.suffix = f"/dataloader_idx_{number}" if which else ""
        limit = self.arguments.get("limit_val_batches")
        if isinstance(limit, float):
            limit = None if is_all(limit) else int(len(loader) * limit)
        count = self.find("utilities.data", "extract_batch_size")
        move = self.library.utilities.move_data_to_device
        for index, read in enumerate(itertools.islice(loader, limit)):
            batch = self.transfer_batch(move(read, device), number)
            self.logged.count_batch = functools.partial(count, batch)
            self.network.on_validation_batch_start(batch, index, *which)
            output = self.call_step(self.network.validation_step, batch, index, *which)
            self.network.on_validation_batch_end(output, batch, index, *which)
