"""Turns the loops of Lightning's Trainer by one step, with a gradient that is already there."""

from __future__ import annotations

import contextlib
import functools
from collections.abc import Callable
from types import SimpleNamespace
from typing import Any

import torch

from ...core.errors import Refused
from ...core.patching import replace_attributes
from ...core.seeds import keep_generators
from ...torch.lazy_cuda import Deferral, watch_device
from ...torch.moving import leave_mode
from ...torch.tensors import read_layout
from ...usercode.world import World
from ..attributes.metrics import is_computed_empty, is_metric
from ..attributes.placeholders import MissingBatch
from ..early import EarlyChanges
from ..hooks.records import ShardReport
from . import private
from .base import LightningBase
from .logs import Logged, repeat_calls
from .outputs import merge_outputs

# Lightning calls these hooks before the backward pass has ended, and those too if it accumulates.
EARLY = (
    "optimizer_step",
    "on_before_zero_grad",
    "optimizer_zero_grad",
    "on_before_backward",
    "backward",
)
BETWEEN = ("on_after_backward", "on_train_batch_end", "on_train_batch_start")
# An update calls these hooks after the point at which Lightning would save the step.
LATE = ("on_train_epoch_start", "on_train_batch_start", "on_train_end", "on_fit_end")

PROBED_BATCHES = 2  # of a validation in the preflight


class LightningLoop:
    def __init__(self, adapter: LightningBase) -> None:
        self.adapter, self.trainer, self.module = adapter, adapter.trainer, adapter.network
        self.fit = self.trainer.fit_loop
        self.epoch, self.connector = self.fit.epoch_loop, private.find_connector(self.trainer)
        self.optimization, self.validation = self.epoch.automatic_optimization, self.epoch.val_loop
        self.numbers: dict[str, float] = {}  # of the last validation
        self.step = 0  # of the present update
        self.is_accumulating = False  # the present round is not the last of its step
        setattr(self.epoch, private.IS_LAST_BATCH, lambda: self.epoch.batch_progress.is_last_batch)
        self.wrap(self.epoch, "update_lr_schedulers", self.update_schedulers)
        self.wrap(self.validation, "on_run_start", self.begin_batches)
        self.wrap(self.validation, private.VALIDATE_BATCH, self.validate_batch)
        self.wrap(self.validation, "on_run_end", self.end_batches)
        self.wrap(self.validation, private.END_VALIDATION, self.take_numbers)
        self.run_validation, self.validation.run = self.validation.run, self.validate_in_step

    @staticmethod
    def wrap(owner: object, name: str, around: Callable[..., object]) -> None:
        setattr(owner, name, functools.partial(around, getattr(owner, name)))

    def call_hooks(self, name: str, *arguments: object) -> Any:
        return private.call_hooks(self.adapter.library, self.trainer, name, *arguments)

    def set_progress(self, step: int, has_ended: bool = False) -> None:
        """Sets the counters as they are in a step's first batch, or after the step before."""
        batches = self.adapter.batches
        place = max(step - has_ended, 0)
        epoch = place // batches.steps_per_epoch
        for counts in self.fit.epoch_progress.total, self.fit.epoch_progress.current:
            counts.ready = counts.started = epoch + 1
            counts.processed = counts.completed = epoch
        counts = self.optimization.optim_progress.optimizer.step.total
        counts.ready = counts.completed = step
        private.write_logged_step(self.trainer, step)
        self.set_round(batches.find_first(place))

    def list_counters(self) -> list[object]:
        steps = self.optimization.optim_progress.optimizer.step
        progresses = self.fit.epoch_progress, self.epoch.batch_progress, steps
        return [part for p in progresses for part in (p, p.total, p.current)]

    def set_round(self, index: int) -> None:
        progress, rounds = self.epoch.batch_progress, self.adapter.batches.count_epoch_rounds()
        before = self.fit.epoch_progress.current.completed * rounds
        for counts, done in (progress.current, index), (progress.total, before + index):
            counts.ready = counts.started = done + 1
            counts.processed = counts.completed = done
        progress.is_last_batch = index + 1 == rounds

    def begin_fit(self) -> None:
        adapter = self.adapter
        with watch_device(self.module, adapter.unsupported.notes):
            self.call_hooks("on_fit_start")
            if adapter.validates and not adapter.unsupported.is_waived("validation"):
                metrics = [layer for layer in self.module.modules() if is_metric(layer)]
                with keep_generators():
                    self.check_sanity()
                if any(map(is_computed_empty, metrics)):
                    adapter.hooks.state.become_full()  # the validation reads a training metric
            self.call_hooks("on_train_start")
            if not self.stops():
                self.begin_epoch(0)
            else:
                self.end_fit(0)

    def check_sanity(self) -> None:
        """The CPU stands in for the GPU here, and a validation may have kernels only for that."""
        modes = [(layer, layer.training) for layer in self.module.modules()]
        try:
            with replace_attributes(World, sites={}):  # as in other validations
                private.run_sanity_check(self.trainer)
        except Exception as error:
            if not Deferral.is_active or isinstance(error, Refused):
                raise
            self.adapter.unsupported.notes.append(
                f"trainer has a sanity check that fails on the CPU ({type(error).__name__}), where "
                "a job runs it; the job goes on without the rest of it, and still validates on its "
                "device; num_sanity_val_steps=0 turns the check off"
            )
            self.connector.reset_results()
            self.connector.reset_metrics()
            self.trainer.training = True
            for layer, mode in modes:
                layer.training = mode

    def stops(self) -> bool:
        return bool(self.trainer.should_stop and private.can_stop(self.trainer))

    def begin_epoch(self, step: int) -> None:
        self.set_progress(step)
        self.epoch.batch_progress.current.reset()
        self.call_hooks("on_train_epoch_start")
        if self.stops():
            self.epoch.batch_progress.is_last_batch = False
            self.fit.on_advance_end()
            self.end_fit(step)
        else:
            self.begin_batch(0)

    def begin_batch(self, index: int) -> None:
        self.set_round(index)
        self.connector.on_batch_start(None)
        if self.call_hooks("on_train_batch_start", MissingBatch(), index) == -1:
            raise Refused(
                "trainer has on_train_batch_start, which returns -1, and a job skips no batch; "
                "want trainer.should_stop, or a shorter epoch",
                "trainer",
            )

    def end_fit(self, step: int) -> None:
        if step < self.adapter.steps:
            self.adapter.hooks.state.stopped = "the trainer's should_stop is set"
        with self.adapter.hooks.checks.watch_end(step):
            self.call_hooks("on_train_end")
            self.call_hooks("on_fit_end")

    def run_step(self, step: int, rounds: list[list[ShardReport]]) -> None:
        adapter, self.step = self.adapter, step
        first, own = adapter.batches.find_first(step), dict.fromkeys(adapter.own_hooks)
        early = EarlyChanges(adapter, [n for n in own if n in EARLY + BETWEEN * (len(rounds) > 1)])
        with leave_mode():
            parameters = read_layout(self.module).parameters.values()
            gradients = {p: p.grad for p in parameters if p.grad is not None}
            for p in gradients:  # an optimizer_zero_grad of the user's must clear them
                p.grad = torch.ones_like(p) if "optimizer_zero_grad" in own else None
        for number, reports in enumerate(rounds):
            is_last = number + 1 == len(rounds)
            self.is_accumulating = not is_last
            if number:
                self.begin_batch(first + number)
            self.run_round(first + number, reports, gradients, early, is_last)
            if self.stops():
                break
        ends_epoch = self.epoch.batch_progress.is_last_batch
        is_over = step + 1 == adapter.steps
        if ends_epoch or is_over or self.stops():
            self.fit.on_advance_end()
            if adapter.hooks.state.is_full:
                self.renew_numbers(step + 1)
        if is_over or self.stops():
            self.end_fit(step + 1)
            return
        with adapter.hooks.checks.watch_scored(
            step + 1, "on_train_epoch_start or on_train_batch_start"
        ):
            if ends_epoch:
                self.begin_epoch(step + 1)
            else:
                self.begin_batch(first + len(rounds))

    def run_round(
        self,
        index: int,
        reports: list[ShardReport],
        gradients: dict[torch.nn.Parameter, torch.Tensor],
        early: EarlyChanges,
        is_last: bool,
    ) -> None:
        """Is _TrainingEpochLoop.advance after on_train_batch_start, and on_advance_end."""
        with contextlib.ExitStack() as block:
            called: list[bool] = []

            def finish_backward(scale: torch.Tensor) -> None:
                with leave_mode():
                    self.install_gradients(gradients, float(scale))
                if is_last:
                    early.check()
                else:
                    block.enter_context(early.watch_gradient())

            def repeat_step(*_: object) -> Any:
                if called:
                    raise Refused(
                        "trainer has an optimizer or an optimizer_step that calls its closure "
                        "twice; want one gradient a step",
                        "trainer",
                    )
                called.append(True)
                return self.repeat_step(reports, finish_backward)

            with replace_attributes(self.trainer.strategy, training_step=repeat_step):
                outputs = self.optimization.run(self.trainer.optimizers[0], index, {})
            self.epoch.batch_progress.increment_processed()
            self.epoch.update_lr_schedulers("step", update_plateau_schedulers=False)
            if self.epoch.batch_progress.is_last_batch:
                self.epoch.update_lr_schedulers("epoch", update_plateau_schedulers=False)
            self.call_hooks("on_train_batch_end", outputs, MissingBatch(), index)
        self.connector.on_batch_end()
        self.epoch.batch_progress.increment_completed()
        self.connector.update_train_step_metrics()
        self.epoch.on_advance_end(SimpleNamespace())

    def repeat_step(
        self, reports: list[ShardReport], on_backward: Callable[..., None]
    ) -> dict[str, Any]:
        """Is training_step. It returns what the shards have, and a loss that is a leaf."""
        self.adapter.hooks.merger.merge_round(reports)
        reports = [report for report in reports if "outputs" in report]
        with replace_attributes(self.adapter, is_repeating=True):
            repeat_calls(self.module, self.adapter.library.LightningModule.log, reports)
        outputs = {"loss": 0.0, **merge_outputs(reports, self.adapter.hooks.state)}
        loss = torch.as_tensor(outputs["loss"]).detach().float().requires_grad_()
        loss.register_hook(on_backward)
        return {**outputs, "loss": loss}

    def install_gradients(
        self, gradients: dict[torch.nn.Parameter, torch.Tensor], scale: float
    ) -> None:
        """Gives the parameters the gradient of the whole step, in its first backward pass."""
        usual = float(torch.ones(()) / self.trainer.accumulate_grad_batches)
        for p, gradient in gradients.items():
            if p.grad is not None and p.grad.any():
                raise Refused(
                    "trainer has an optimizer_zero_grad that leaves a gradient, or a backward that "
                    "adds one; want accumulate_grad_batches, and the whole loss in training_step",
                    "trainer",
                )
            p.grad = gradient if scale == usual else gradient.mul_(scale / usual)
        gradients.clear()

    def update_schedulers(
        self, plain: Callable[..., object], interval: str, update_plateau_schedulers: bool
    ) -> None:
        if not (update_plateau_schedulers and self.adapter.defers_plateaus):
            plain(interval, update_plateau_schedulers)

    def validate_in_step(self) -> None:
        """Takes the place of the validation loop's run."""
        if self.trainer.sanity_checking:
            self.run_validation()
        elif self.adapter.validates and not self.adapter.unsupported.is_waived("validation"):
            # Between two accumulated batches, the weights are still those of the step before.
            is_early = self.adapter.validation_cycle and self.is_accumulating
            step = self.step if is_early else self.step + 1
            self.adapter.hooks.validations.run_validation(step, self.validate)

    def validate(self) -> dict[str, float]:
        adapter = self.adapter
        adapter.logged = Logged()
        private.find_validation_results(self.trainer).clear()  # as in a new process
        if adapter.hooks.state.hidden:
            private.limit_validation(self.trainer, PROBED_BATCHES)
        try:
            self.run_validation()
        finally:
            adapter.logged = None
        return self.read_numbers(self.numbers) if adapter.hooks.state.is_full else self.numbers

    def begin_batches(self, plain: Callable[[], object]) -> None:
        plain()
        self.adapter.hooks.validations.begin_batches()

    def validate_batch(
        self, plain: Callable[..., object], batch: object, index: int, loader: int, *rest: object
    ) -> None:
        if logged := self.adapter.logged:
            logged.suffix = f"/dataloader_idx_{loader}" * (self.validation.num_dataloaders > 1)
            count = self.adapter.find("utilities.data", "extract_batch_size")
            logged.count_batch = lambda: count(private.find_validation_results(self.trainer).batch)
        plain(batch, index, loader, *rest)
        self.adapter.functions.report_progress()

    def end_batches(self, plain: Callable[[], object]) -> object:
        if logged := self.adapter.logged:
            logged.suffix, logged.count_batch = "", lambda: 1
        self.adapter.hooks.validations.end_batches()
        return plain()

    def take_numbers(self, plain: Callable[..., object]) -> None:
        """Comes before on_validation_end, after which Lightning resets the metrics."""
        self.numbers = self.adapter.logged.reduce() if self.adapter.logged else {}
        plain()

    def read_numbers(self, own: dict[str, float]) -> dict[str, float]:
        """Returns what callbacks see. own has the numbers of the validation, which come first."""
        seen = sorted(private.read_gathered(self.trainer)["callback_metrics"].items())
        numbers = {**own, **{name: float(x) for name, x in seen if x.numel() == 1}}
        return numbers or {"epoch": float(self.trainer.current_epoch)}

    def renew_numbers(self, step: int) -> None:
        """Adds what the end of an epoch has logged."""
        hooks = self.adapter.hooks
        if (own := hooks.state.find_numbers(step)) is not None or not self.adapter.validates:
            hooks.state.validated = step, self.read_numbers(own or {})
