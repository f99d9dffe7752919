"""Trains with the library's own fit or train, on the batches of a job: see debug --compare."""

from __future__ import annotations

import collections
import contextlib
import math
import os
import sys
from collections.abc import Callable, Iterator
from typing import Any

import torch

from ..core.errors import Refused
from ..core.functions import Functions
from ..core.libraries import LIGHTNING, is_instance
from ..core.messages import ReferenceRequest, ReferenceShard
from ..core.patching import replace_attributes
from ..core.seeds import seed_libraries
from ..core.tensorfile import write_file
from ..data.dataset import IndexedData
from ..torch.tensors import list_tensors, store_tensor
from ..trainers.hooks.world import tell_library
from ..trainers.huggingface.private import SAVE_CHECKPOINT
from ..trainers.lightning.checks import FOLLOWED, SHOWING, count_devices, list_values, split_parts
from ..trainers.lightning.loaders import spread_loader
from ..trainers.lightning.private import find_wrapped
from ..trainers.orders import EpochData, name_order
from ..usercode.blame import describe_error


class Done(BaseException):
    """Leaves the library's loop."""


class JobBatches:
    """Takes the place of a trainer's DataLoader. The batches have the job's examples and seeds."""

    def __init__(self, request: ReferenceRequest, functions: Functions, loader: Any) -> None:
        self.request, self.functions, self.loader = request, functions, loader
        self.dataset, self.batch_size = loader.dataset, loader.batch_size
        self.data = EpochData(loader.dataset, functions)
        plan, is_short = request["plan"], request["examples"] < len(self.data)
        has_own_order = not name_order(loader) and "sampler" not in plan["waive"]
        if plan["nproc"] and (has_own_order or is_short):
            self.data.follow_sampler(
                loader.batch_sampler, find_wrapped(loader), request["examples"]
            )
        self.seeds: collections.deque[int] = collections.deque()  # of the batches that were read
        self.epoch = 0
        self.tell_epoch: Callable[[int], None] = lambda _: None

    def set_epoch(self, epoch: int) -> None:
        self.tell_epoch(epoch)

    def cut_step(self, shards: list[ReferenceShard]) -> list[ReferenceShard]:
        plan = self.request["plan"]
        if plan["batch"] == plan["shards"] * self.batch_size:
            return shards
        indices = [index for shard in shards for index in shard["indices"]]
        starts = range(0, len(indices), self.batch_size)
        return [
            {"seed": shards[0]["seed"] ^ at << 2, "indices": indices[at:][: self.batch_size]}
            for at in starts
        ]

    def __len__(self) -> int:
        full = len(self.cut_step(self.request["batches"][0])) * (
            self.request["steps_per_epoch"] - 1
        )
        return full + len(self.cut_step(self.request["epoch_end"]))

    def __iter__(self) -> Iterator[Any]:
        per_epoch, epoch = self.request["steps_per_epoch"], self.epoch
        self.epoch += 1
        for step in range(epoch * per_epoch, (epoch + 1) * per_epoch):
            if step == len(self.request["batches"]):
                raise Done
            for shard in self.cut_step(self.request["batches"][step]):
                self.functions.step = step
                seed_libraries(shard["seed"] ^ 1)
                examples = IndexedData(self.data, lambda: None).read_examples(shard["indices"])
                self.seeds.append(shard["seed"])
                yield self.loader.collate_fn(examples)


class LibraryRun:
    def __init__(self, request: ReferenceRequest, functions: Functions, jitters: bool) -> None:
        self.request, self.functions, self.jitters = request, functions, jitters
        functions.steps_per_epoch = request["steps_per_epoch"]
        self.batches: JobBatches

    def begin_batch(self, network: torch.nn.Module, step: int) -> None:
        if step == self.request["until"]:
            raise Done
        for p in network.parameters():
            if self.jitters and p.requires_grad and p.dtype == torch.float32:  # flips the last bit
                p.data.view(torch.int32).bitwise_xor_(1)
        self.jitters = False
        seed_libraries(self.batches.seeds.popleft())

    def train_transformers(self, trainer: Any) -> Any:
        from ..trainers.huggingface.checks import is_tracker

        def keep(loader: Any, **_: Any) -> Any:
            return loader

        with replace_attributes(trainer.accelerator, prepare=keep, prepare_data_loader=keep):
            self.batches = JobBatches(self.request, self.functions, trainer.get_train_dataloader())
        self.batches.tell_epoch = getattr(
            trainer.get_train_dataloader(), "set_epoch", lambda _: None
        )
        plain, handler = trainer.training_step, trainer.callback_handler
        backward, processes = trainer.accelerator.backward, self.request["plan"]["nproc"] or 1

        def training_step(*arguments: Any, **keywords: Any) -> Any:
            self.begin_batch(trainer.model, trainer.state.global_step)
            # The batches of all processes are accumulated, and DDP would take their mean.
            rounds = math.ceil(trainer.current_gradient_accumulation_steps / processes)
            with (
                tell_library(trainer.accelerator, processes),
                replace_attributes(trainer, current_gradient_accumulation_steps=rounds),
                replace_attributes(trainer.accelerator, backward=average_backward),
            ):
                return plain(*arguments, **keywords) / processes

        def average_backward(loss: Any, **options: Any) -> None:
            backward(loss / processes, **options)

        vars(trainer).update(training_step=training_step, get_train_dataloader=lambda: self.batches)
        vars(trainer)[SAVE_CHECKPOINT] = lambda *_, **__: None
        handler.callbacks = [callback for callback in handler.callbacks if not is_tracker(callback)]
        trainer.args.gradient_accumulation_steps *= processes
        trainer.args.max_steps = self.request["steps"]
        with contextlib.suppress(Done):
            sys.modules["transformers.trainer"].Trainer.train(trainer)
        return trainer.model

    def fit_lightning(self, library: Any, parts: list[Any]) -> Any:
        given, data, datamodule = split_parts(library, parts)
        arguments = {n: x for n, x in given.items() if n in (*FOLLOWED, "precision")}
        processes = self.request["plan"]["nproc"] or count_devices(given)
        arguments["accumulate_grad_batches"] = given.get("accumulate_grad_batches", 1) * processes
        if arguments.get("max_epochs") is None and arguments.get("max_steps", -1) == -1:
            arguments["max_steps"] = self.request["steps"]
        callbacks = list_values(given.get("callbacks"))
        quiet = "enable_checkpointing", "enable_progress_bar", "enable_model_summary"
        trainer = library.Trainer(
            **arguments,
            **dict.fromkeys(quiet, False),
            logger=given.get("logger") is not False and library.loggers.logger.DummyLogger(),
            callbacks=[
                c for c in callbacks if {k.__name__ for k in type(c).__mro__}.isdisjoint(SHOWING)
            ],
            accelerator=self.request["device"],
            devices=1,
            plugins=sys.modules[f"{library.__name__}.plugins.environments"].LightningEnvironment(),
        )
        plain = trainer.strategy.training_step

        def training_step(*values: Any) -> Any:
            self.begin_batch(parts[0], trainer.global_step)
            return plain(*values)

        def process_dataloader(loader: Any) -> Any:
            plan = self.request["plan"]
            nproc = 0 if "sampler" in plan["waive"] else plan["nproc"]
            loader = spread_loader(library, trainer, loader, nproc, given)
            if not trainer.training:
                return loader
            self.batches = JobBatches(self.request, self.functions, loader)
            return self.batches

        vars(trainer.strategy).update(
            training_step=training_step, process_dataloader=process_dataloader
        )
        # A data module divides its batch by these.
        type(trainer).world_size = property(lambda _: processes)
        with contextlib.suppress(Done):
            trainer.fit(parts[0], *data, datamodule=datamodule)
        return parts[0]

    def train(self, parts: list[Any]) -> Any:
        for package in LIGHTNING:
            if is_instance(parts[0], package, "LightningModule"):
                __import__(f"{package}.plugins.environments")
                return self.fit_lightning(sys.modules[package], parts)
        return self.train_transformers(parts[0])


def write_references(
    request: ReferenceRequest, functions: Functions, parts: list[Any], files: tuple[int, ...]
) -> None:
    """Trains in two copies of this process. The second begins with other last bits of the weights."""
    for jitters, file in enumerate(files):
        if not (child := os.fork()):
            try:
                network = LibraryRun(request, functions, bool(jitters)).train(parts)
                tensors = list_tensors(network)[0].items()
                write_file(
                    file, {n: store_tensor(t) for n, t in tensors if t.dtype == torch.float32}
                )
            except BaseException as error:
                print(describe_error(error, request["file"]), file=sys.stderr)
                os._exit(1)
            os._exit(0)
        if os.waitpid(child, 0)[1]:
            raise Refused("fails in its own trainer, as the lines above say")
