"""Trains with the library's own fit or train, on the batches of a job: see debug --compare."""

from __future__ import annotations

import collections
import contextlib
import math
import sys
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

import torch

from ..core.functions import Functions
from ..core.libraries import LIGHTNING, is_instance
from ..core.patching import replace_attributes
from ..core.seeds import seed_libraries
from ..core.trainermessages import ReferenceRequest, ReferenceShard
from ..data.dataset import IndexedData
from ..torch.private import start_worker
from ..torch.tensors import widen_weights
from ..torch.unbatched import wrap_unbatched
from ..trainers.batchdata import BatchData, choose_rank, has_own_batches
from ..trainers.huggingface.private import SAVE_CHECKPOINT
from ..trainers.lightning.checks import (
    FOLLOWED,
    SHOWING,
    count_devices,
    list_values,
    name_library_classes,
    split_parts,
)
from ..trainers.lightning.loaders import spread_loader
from ..trainers.lightning.private import find_wrapped
from ..trainers.orders import EpochData, name_order
from ..usercode.world import tell_library


class Done(BaseException):
    """Leaves the library's loop."""


class Place(NamedTuple):
    """A real process among others. One that is alone accumulates the batches of all."""

    rank: int
    ranks: int


class JobBatches:
    """Takes the place of a trainer's DataLoader. The batches have the job's examples and seeds."""

    def __init__(self, run: LibraryRun, loader: Any, whole: Callable[[], BatchData]) -> None:
        """whole returns the data if the loader has a batch sampler of its own."""
        request, functions = run.request, run.functions
        self.request, self.functions, self.loader, self.place = (
            request,
            functions,
            loader,
            run.place,
        )
        self.dataset, self.batch_size = (
            loader.dataset,
            getattr(loader.batch_sampler, "batch_size", 1),
        )
        self.data = EpochData(loader.dataset, functions)
        plan, is_short = request["plan"], request["examples"] < len(self.data)
        has_own_order = not name_order(loader) and "sampler" not in plan["waive"]
        if has_own_batches(loader, plan):
            self.data, self.batch_size = whole(), 1
        elif plan["nproc"] and (has_own_order or is_short):
            self.data.follow_sampler(
                loader.batch_sampler, find_wrapped(loader), request["examples"]
            )
        if "worker_init_fn" not in plan["waive"] and loader.num_workers:
            start_worker(loader)
        self.seeds: collections.deque[int] = collections.deque()  # of the batches that were read
        self.epoch = 0
        self.tell_epoch: Callable[[int], None] = lambda _: None

    def set_epoch(self, epoch: int) -> None:
        self.tell_epoch(epoch)

    def take_own(self, shards: list[ReferenceShard]) -> list[ReferenceShard]:
        """A process without a batch at the end of an epoch repeats one: DDP waits for each."""
        batches, (rank, ranks) = self.cut_step(shards), self.place
        return [batches[min(at + rank, len(batches) - 1)] for at in range(0, len(batches), ranks)]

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
        full = len(self.take_own(self.request["batches"][0])) * (
            self.request["steps_per_epoch"] - 1
        )
        return full + len(self.take_own(self.request["epoch_end"]))

    def __iter__(self) -> Iterator[Any]:
        per_epoch, epoch = self.request["steps_per_epoch"], self.epoch
        self.epoch += 1
        for step in range(epoch * per_epoch, (epoch + 1) * per_epoch):
            if step == len(self.request["batches"]):
                raise Done
            for shard in self.take_own(self.request["batches"][step]):
                self.functions.step = step
                seed_libraries(shard["seed"] ^ 1)
                examples = IndexedData(self.data, lambda: None).read_examples(shard["indices"])
                if isinstance(self.data, BatchData):
                    examples = examples[0]
                self.seeds.append(shard["seed"])
                yield self.loader.collate_fn(examples)


class LibraryRun:
    def __init__(
        self, request: ReferenceRequest, functions: Functions, jitters: bool, place: Place
    ) -> None:
        self.place = place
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
        from ..trainers.huggingface.loaders import deal_batches, open_loader

        loader, is_spread = open_loader(trainer)
        nproc = self.request["plan"]["nproc"] or 1
        self.batches = JobBatches(
            self, loader, lambda: deal_batches(trainer, loader, self.functions, nproc, is_spread)
        )
        widen_weights(trainer.model)
        self.batches.tell_epoch = getattr(
            trainer.get_train_dataloader(), "set_epoch", lambda _: None
        )
        plain, handler = trainer.training_step, trainer.callback_handler
        backward, processes = trainer.accelerator.backward, nproc // self.place.ranks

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
        ranks, plan = self.place.ranks, self.request["plan"]
        accumulated = given.get("accumulate_grad_batches", 1)
        arguments["accumulate_grad_batches"] = accumulated * processes // ranks
        widen_weights(parts[0])
        if arguments.get("max_epochs") is None and arguments.get("max_steps", -1) == -1:
            arguments["max_steps"] = self.request["steps"]
        seeds = dict.fromkeys(
            ("on_fit_start", "on_train_start"), lambda *_: seed_libraries(self.request["seed"])
        )
        callbacks = [
            library.callbacks.LambdaCallback(**seeds),
            *list_values(given.get("callbacks")),
        ]
        quiet = "enable_checkpointing", "enable_progress_bar", "enable_model_summary"
        trainer = library.Trainer(
            **arguments,
            **dict.fromkeys(quiet, False),
            logger=given.get("logger") is not False and library.loggers.logger.DummyLogger(),
            callbacks=[c for c in callbacks if name_library_classes(c).isdisjoint(SHOWING)],
            accelerator=self.request["device"],
            devices=ranks,
            strategy="ddp_find_unused_parameters_true" if ranks > 1 else "auto",
            use_distributed_sampler=False,  # each validation has all data, as in the job
            plugins=sys.modules[f"{library.__name__}.plugins.environments"].LightningEnvironment(),
        )
        plain = trainer.strategy.training_step

        def training_step(*values: Any) -> Any:
            self.begin_batch(parts[0], trainer.global_step)
            return plain(*values)

        def process_dataloader(loader: Any) -> Any:
            if not trainer.training:
                return spread_loader(library, trainer, loader, plan, given)
            loader = spread_loader(library, trainer, wrap_unbatched(loader), plan, given)
            self.batches = JobBatches(
                self, loader, lambda: BatchData(loader, self.functions, processes, choose_rank)
            )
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
