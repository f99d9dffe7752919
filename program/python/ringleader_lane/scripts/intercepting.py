"""Takes a script's call of Trainer.fit or Trainer.train."""

from __future__ import annotations

import contextlib
import functools
import importlib
import sys
from collections.abc import Callable, Iterator
from types import ModuleType
from typing import TYPE_CHECKING, Any, NamedTuple, NoReturn

import torch

from ..core.errors import Refused
from ..core.libraries import LIGHTNING
from ..core.patching import AfterImport, Patches, replace_attributes
from ..core.signatures import read_signature
from ..torch.lazy_cuda import has_gpu
from ..torch.private import unwrap_compiled
from ..trainers.attributes.folder import Folder
from ..trainers.lightning.checks import count_devices, list_values
from ..trainers.lightning.private import find_last_checkpoint, read_logger_name
from ..usercode.ownership import find_caller
from ..usercode.world import PROPERTIES, UTILITIES, World, patch_libraries
from .tuning import find_rate

if TYPE_CHECKING:
    import lightning.pytorch as pl
    from transformers import Trainer, TrainingArguments

# A script may change these attributes of Lightning's Trainer after it has made it.
ASSIGNABLE = (
    *("max_epochs", "max_steps", "min_epochs", "min_steps", "accumulate_grad_batches"),
    *("gradient_clip_algorithm", "reload_dataloaders_every_n_epochs", "log_every_n_steps"),
    *("gradient_clip_val", "limit_train_batches", "limit_val_batches", "val_check_interval"),
    *("check_val_every_n_epoch", "num_sanity_val_steps"),
)

SIZES = ("world_size", "num_nodes", "num_devices")

NO_CALL = (
    "has ended without a call of Trainer.fit (Lightning) or Trainer.train (transformers); want the "
    "arguments with which it trains, or for a function trainer, job init --from-trainer"
)


class Call(NamedTuple):
    """A script's call of its trainer."""

    trainer: Any
    parts: list[Any]  # what a function trainer would return
    checkpoint: Any  # from which the script wants to resume
    wants_gpu: bool


class Interception:
    def __init__(self, on_call: Callable[[Call], object], nproc: int, may_use_gpu: bool) -> None:
        """What on_call returns is the result of the script's call. nproc may be 0: see --nproc."""
        self.on_call, self.nproc, self.may_use_gpu = on_call, nproc, may_use_gpu
        self.changes = contextlib.ExitStack()  # of the libraries
        self.patches: Patches = {"transformers.trainer": self.patch_transformers}
        self.patches |= {f"{name}.trainer.trainer": self.patch_lightning for name in LIGHTNING}
        self.patches |= {f"{name}.tuner.tuning": self.patch_tuner for name in LIGHTNING}
        self.patches |= dict.fromkeys((*PROPERTIES, UTILITIES), patch_libraries)
        self.patches["transformers.training_args"] = self.patch_arguments
        self.is_suspended = False  # the adapter uses the libraries as they are

    def change(self, owner: object, **values: object) -> None:
        self.changes.enter_context(replace_attributes(owner, **values))

    def install(self) -> None:
        finder, World.size = AfterImport(self.patches), self.nproc
        if not World.has_group:
            self.change(torch.distributed, init_process_group=refuse_group)
        patch_libraries()
        sys.meta_path.insert(0, finder)
        self.changes.callback(sys.meta_path.remove, finder)
        for name in self.patches.keys() & sys.modules.keys():
            self.patches[name](sys.modules[name])

    @contextlib.contextmanager
    def suspend(self) -> Iterator[None]:
        with replace_attributes(self, is_suspended=True):
            yield

    def patch_arguments(self, module: ModuleType) -> None:
        plain = module.TrainingArguments.__post_init__

        @functools.wraps(plain)
        def post_init(arguments: TrainingArguments) -> None:
            arguments.ddp_backend = None  # Accelerate would form a group
            plain(arguments)

        self.change(module.TrainingArguments, __post_init__=post_init)
        patch_libraries()

    def patch_transformers(self, module: ModuleType) -> None:
        patch_libraries()
        plain = module.Trainer.train

        @functools.wraps(plain)
        def train(trainer: Trainer, *arguments: object, **keywords: object) -> object:
            if self.is_suspended:
                return plain(trainer, *arguments, **keywords)
            given = read_signature(plain).bind(trainer, *arguments, **keywords).arguments
            vars(trainer)["ignore_keys_for_eval"] = given.get("ignore_keys_for_eval")
            checkpoint = given.get("resume_from_checkpoint")
            wants_gpu = trainer.args.device.type == "cuda"
            if checkpoint is True:  # the newest one, if there is any
                checkpoint = module.get_last_checkpoint(trainer.args.output_dir)
            return self.on_call(Call(trainer, [trainer], checkpoint, wants_gpu))

        self.change(module.Trainer, train=train)

    def patch_lightning(self, module: Any) -> None:
        patch_libraries()
        kind = module.Trainer
        plain_init, plain_fit = kind.__init__, kind.fit

        @functools.wraps(plain_init)
        def init(trainer: Any, **given: object) -> None:
            if self.is_suspended:
                plain_init(trainer, **given)
                return
            plain_init(trainer, **self.place_alone(module, given))
            trainer.ringleader_given = given, {n: getattr(trainer, n) for n in ASSIGNABLE}

        @functools.wraps(plain_fit)
        def fit(trainer: pl.Trainer, *arguments: object, **keywords: object) -> Any:
            if self.is_suspended:
                return plain_fit(trainer, *arguments, **keywords)
            bound = read_signature(plain_fit).bind(trainer, *arguments, **keywords).arguments
            return self.on_call(describe_fit(trainer, bound))

        def count_processes(name: str) -> property:
            """After fit, the script's Trainer validates and tests in one process."""
            plain = vars(kind)[name].fget

            def read(trainer: pl.Trainer) -> object:
                given = vars(trainer).get("ringleader_given")
                if not given or trainer.state.fn:
                    return plain(trainer)
                size, nodes = self.nproc or count_devices(given[0]), given[0].get("num_nodes", 1)
                if size == nodes == 1 or find_caller().is_library():
                    return plain(trainer)
                return dict(zip(SIZES, (size, nodes, size // nodes or 1), strict=True))[name]

            return property(read)

        self.change(kind, __init__=init, fit=fit, **{n: count_processes(n) for n in SIZES})

    def patch_tuner(self, module: ModuleType) -> None:
        plain, package = module.Tuner.lr_find, module.__name__.removesuffix(".tuner.tuning")

        @functools.wraps(plain)
        def lr_find(*arguments: object, **keywords: object) -> object:
            call = read_signature(plain).bind(*arguments, **keywords)
            with self.suspend():
                return find_rate(sys.modules[package], plain, call)

        self.change(module.Tuner, lr_find=lr_find, scale_batch_size=refuse_scaling)

    def place_alone(self, module: ModuleType, given: dict[str, object]) -> dict[str, object]:
        """Returns arguments for one process. The script's Trainer only validates and tests."""
        package = module.__name__.removesuffix(".trainer.trainer")
        environments = importlib.import_module(f"{package}.plugins.environments")
        plugins = list_values(given.get("plugins"))
        plugins = [p for p in plugins if not isinstance(p, environments.ClusterEnvironment)]
        return {
            **given,
            "accelerator": "cuda" if self.may_use_gpu and wants_gpu(given) and has_gpu() else "cpu",
            **{"devices": 1, "num_nodes": 1, "strategy": "auto", "sync_batchnorm": False},
            "plugins": [*plugins, environments.LightningEnvironment()],
            "callbacks": list_values(given.get("callbacks")),
        }


def refuse_group(*_: object, **__: object) -> None:
    if World.has_answered:  # the script only follows the WORLD_SIZE that it has got
        return
    raise Refused(
        "calls torch.distributed.init_process_group, and a job has a ring of its own; want that "
        "call only if the variable RANK is set, as it is under torchrun"
    )


def refuse_scaling(*_: object, **__: object) -> NoReturn:
    raise Refused("calls Tuner.scale_batch_size, and no machine decides a job's batch; want a size")


def wants_gpu(arguments: dict[str, object]) -> bool:
    accelerator = arguments.get("accelerator", "auto")
    if accelerator in ("auto", None):
        return has_gpu()
    return accelerator in ("gpu", "cuda") or type(accelerator).__name__ == "CUDAAccelerator"


def describe_fit(trainer: Any, bound: dict[str, Any]) -> Call:
    given, first = trainer.ringleader_given
    assigned = {n: getattr(trainer, n) for n in ASSIGNABLE if getattr(trainer, n) != first[n]}
    arguments = {**given, **assigned, "callbacks": list(trainer.callbacks)}
    arguments |= {"default_root_dir": trainer.default_root_dir, "logger": bool(trainer.loggers)}
    Folder.logger_name = read_logger_name(trainer)
    data = [bound.get("train_dataloaders"), bound.get("val_dataloaders")]
    if bound.get("datamodule") is not None:
        data = [bound["datamodule"]]
    while data and data[-1] is None:
        data.pop()
    model = unwrap_compiled(bound["model"])
    if model is not bound["model"]:
        World.notes.append(
            "trainer gets a compiled module, and the job runs it uncompiled; want its layers compiled"
        )
    if any(type(callback).__module__.startswith("mlflow.") for callback in trainer.callbacks):
        World.notes.append(
            "trainer has a callback of MLflow's autolog, which runs on the workers and so records no "
            "metrics in the script's run; want Trainer(logger=MLFlowLogger(...))"
        )
    checkpoint = bound.get("ckpt_path")
    if checkpoint == "last":  # the newest one, if there is any
        checkpoint = find_last_checkpoint(trainer)
    return Call(trainer, [model, *data, arguments], checkpoint, wants_gpu(given))
