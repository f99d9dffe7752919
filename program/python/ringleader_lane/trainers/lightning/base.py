"""The part of Lightning's adapter that its Trainer and its loop call back."""

from __future__ import annotations

import abc
import contextlib
from collections.abc import Iterator
from types import ModuleType
from typing import TYPE_CHECKING, Any

import torch

from ...core.errors import Refused
from ...core.functions import Functions
from ...core.messages import Plan
from ...core.signatures import read_signature
from ..adapter import Adapter
from ..attributes.placeholders import name_hook
from ..unsupported import list_overridden
from . import private
from .checks import count_devices, list_hooks, split_parts
from .loggercalls import Call
from .logs import Logged

if TYPE_CHECKING:
    import lightning.pytorch as pl
    from lightning.pytorch.callbacks import ModelCheckpoint

IN_SHARDS = (
    *("on_before_batch_transfer", "transfer_batch_to_device", "on_after_batch_transfer"),
    *("training_step", "log", "log_dict"),
)
# A job fixes these attributes of the Trainer.
FIXED = (
    *("accumulate_grad_batches", "max_epochs", "max_steps", "min_epochs", "min_steps"),
    *("num_training_batches", "limit_val_batches", "reload_dataloaders_every_n_epochs"),
)


class LightningBase(Adapter):
    network: pl.LightningModule
    trainer: Any  # see trainer.py
    validates: bool
    logged: Logged | None = None  # of the present shard or validation
    is_repeating = False  # self.log has a value of the shards
    defers_plateaus = False  # they follow the job's validations, in the next update

    def __init__(
        self, functions: Functions, plan: Plan, library: ModuleType, parts: list[Any]
    ) -> None:
        """library is lightning.pytorch or pytorch_lightning. parts are what trainer returns."""
        super().__init__(functions, plan)
        self.library, self.network = library, parts[0]
        self.arguments, self.given_loaders, self.datamodule = split_parts(library, parts)
        self.check_form()
        self.processes = plan["nproc"] or count_devices(self.arguments)
        self.fixed: dict[str, object] = {}  # see read_fixed; empty before the training
        self.history: list[tuple[int, dict[str, float]]] = []  # what loggers would get, by step
        self.first_calls: list[Call] = []  # of the logger, by the hooks that run while it loads
        self.own_logger: object = None  # the script's, once it has got the job's calls
        overridden = set(list_overridden(self.network, library.LightningModule))
        # These hooks of the update need a state only if they change an attribute.
        self.watched = overridden & {"configure_gradient_clipping", "lr_scheduler_step"}
        self.shard_hooks = sorted(overridden.intersection(IN_SHARDS))
        # The hooks of the training that the user has written.
        self.own_hooks = list_hooks(self.unsupported, self.network, library.LightningModule)
        if self.datamodule is not None:
            self.own_hooks += list_hooks(
                self.unsupported, self.datamodule, library.LightningDataModule
            )

    @abc.abstractmethod
    def find_period(self) -> int | None:
        """Returns the steps between two validations of Lightning, or None if they vary."""

    @abc.abstractmethod
    def list_savers(self) -> list[ModelCheckpoint]: ...

    @abc.abstractmethod
    def find_best(self) -> dict[str, str] | None:
        """Returns how.checkpoint.best for the first ModelCheckpoint that has a monitor."""

    def check_form(self) -> None:
        """Refuses what no job can waive."""
        problem = ""
        if not self.network.automatic_optimization:
            problem = (
                "a module with manual optimization, whose training_step calls backward and the "
                "optimizers; want automatic_optimization, or a program with loss and update"
            )
        elif "dataloader_iter" in read_signature(self.network.training_step).parameters:
            problem = "a training_step that takes dataloader_iter; want one that takes a batch"
        elif len(self.given_loaders) > 2:
            problem = (
                f"{len(self.given_loaders)} values as its data; want a LightningDataModule, or a "
                "DataLoader for the training and one for the validation"
            )
        if problem:
            raise Refused(f"trainer has {problem}", "trainer")

    def find(self, module: str, name: str) -> Any:
        """Returns a class or a function from a module of the library."""
        return getattr(private.import_part(self.library, module), name)

    def read_fixed(self) -> dict[str, object]:
        """Returns what follows from the job."""
        trainer = self.trainer
        return {
            **{name: getattr(trainer, name) for name in FIXED},
            "train_dataloader": id(trainer.train_dataloader),
            "optimizers": list(map(id, trainer.optimizers)),
            "schedulers": [id(config.scheduler) for config in trainer.lr_scheduler_configs],
        }

    @contextlib.contextmanager
    def watch_hook(self, hook: str) -> Iterator[None]:
        is_watched = hook.partition(" ")[0] in self.watched
        with (
            name_hook(hook),
            self.hooks.stateless.notice_changes() if is_watched else contextlib.nullcontext(),
        ):
            yield
        if not self.fixed:
            return
        for name, value in self.read_fixed().items():
            if value != self.fixed[name]:
                raise Refused(
                    f"trainer has {hook}, which changes the trainer's {name}, and a job fixes that; "
                    "want the hook or its callback in what.program.waive, which leaves it uncalled",
                    "trainer",
                )

    def take_log(self, name: str, value: Any, options: dict[str, object]) -> bool:
        """Gets each call of self.log. Returns whether Lightning gets it too."""
        if self.logged is not None:
            self.logged.add(name, value, options)
        elif isinstance(value, (int, float, torch.Tensor)) and not self.is_repeating:
            self.hooks.state.figures[name] = float(value)
        return self.hooks.state.report is None

    def record_metrics(self, metrics: dict[str, Any], step: int | None) -> None:
        """Gets what a logger would, apart from the values of single batches of a validation."""
        if self.hooks.state.report is None and not private.is_in_validation_batch(self.trainer):
            numbers = {
                n: x if isinstance(x, (int, float)) else float(x) for n, x in metrics.items()
            }
            self.history.append((self.trainer.global_step if step is None else step, numbers))
            if self.trainer.training and "epoch" not in numbers:  # a hook has called the logger
                self.hooks.state.figures |= numbers
