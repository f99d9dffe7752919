"""Does what Trainer.train does between two batches, with the Trainer's own methods."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from ...core.errors import Refused
from ...core.patching import replace_attributes
from ...torch.moving import leave_mode
from ...torch.settings import set_modes
from ...torch.tensors import read_layout
from ...usercode.clocks import Reading, unmark_reading
from ..attributes.folder import make_checkpoint
from ..attributes.placeholders import name_hook
from ..early import EarlyChanges
from ..hooks.records import ShardReport
from . import private
from .base import HuggingFaceBase
from .checks import name_metric

# All workers must get the same numbers from an evaluation.
TIMES = ("_runtime", "_per_second", "_model_preparation_time", "_mem_cpu_alloc_delta")

# An update raises these events after the point at which the Trainer would save the step.
LATE = ("on_epoch_end", "on_epoch_begin", "on_step_begin", "on_train_end")

# A job fixes these arguments.
FIXED = (
    *("per_device_train_batch_size", "gradient_accumulation_steps", "dataloader_drop_last"),
    *("num_train_epochs", "max_steps"),
)


class HuggingFaceLoop:
    def __init__(self, adapter: HuggingFaceBase) -> None:
        self.adapter, self.trainer, self.arguments = adapter, adapter.trainer, adapter.arguments
        self.fixed = {name: getattr(self.arguments, name) for name in FIXED}
        self.defers_plateau = False  # it follows the job's validations, in the next update

    def call_event(
        self, plain: Callable[..., object], event: str, *arguments: object, **keywords: object
    ) -> object:
        """Takes the place of CallbackHandler.call_event, and names each callback."""
        handler, control = self.trainer.callback_handler, self.trainer.control
        callbacks = handler.callbacks
        try:
            for callback in callbacks:
                hook, handler.callbacks = f"{event} of {type(callback).__name__}", [callback]
                with name_hook(hook):
                    vars(control).update(vars(plain(event, *arguments, **keywords)))
                self.check_fixed(hook)
        finally:
            handler.callbacks = callbacks
        return control

    def check_fixed(self, hook: str) -> None:
        changed = [n for n, value in self.fixed.items() if getattr(self.arguments, n) != value]
        changed += ["max_steps"] * (self.trainer.state.max_steps > self.adapter.steps)
        for name in changed:
            raise Refused(
                f"trainer has {hook}, which changes {name}, and a job fixes that; "
                "want the callback in what.program.waive, which leaves it uncalled",
                "trainer",
            )

    def raise_event(self, event: str) -> None:
        trainer = self.trainer
        getattr(trainer.callback_handler, event)(self.arguments, trainer.state, trainer.control)

    def log(self, plain: Any, logs: dict[str, float], *rest: object, **keywords: object) -> None:
        """Takes the place of Trainer.log."""
        adapter = self.adapter
        if adapter.hooks.state.report is not None:
            adapter.logged.update({name: unmark_reading(x) for name, x in logs.items()})
            return
        mark_times(logs)
        plain(logs, *rest, **keywords)
        for entry in logs, *self.trainer.state.log_history[-1:]:
            mark_times(entry)
        known = "loss", "epoch", "learning_rate", "grad_norm"
        adapter.hooks.state.figures |= {
            name: x for name, x in logs.items() if name not in known and "eval_" not in name
        }

    def save_checkpoint(self, *_: object, **__: object) -> None:
        """Takes the place of Trainer._save_checkpoint."""
        self.trainer.store_flos()
        make_checkpoint(self.trainer.state.global_step)

    def run_batches(self, plain: Any, *arguments: object, **keywords: object) -> object:
        """Takes the place of Trainer.evaluation_loop."""
        hooks, compute = self.adapter.hooks, self.trainer.compute_metrics

        def compute_metrics(*given: object, **options: object) -> object:
            """Is a hook, and what it changes is no cache."""
            with replace_attributes(self.trainer, compute_metrics=compute):
                hooks.validations.end_batches()
                metrics = compute(*given, **options)
                hooks.validations.begin_batches()
            return metrics

        hooks.validations.begin_batches()
        wrapped = {"compute_metrics": compute_metrics} if compute and hooks.state.is_full else {}
        with replace_attributes(self.trainer, **wrapped):
            output = plain(*arguments, **keywords)
        hooks.validations.end_batches()
        return output

    def predict_batch(
        self, plain: Callable[..., object], *arguments: object, **keywords: object
    ) -> object:
        self.adapter.functions.report_progress()
        return plain(*arguments, **keywords)

    def evaluate_in_step(
        self, plain: Any, trial: object, keys: object, skip_scheduler: bool = False
    ) -> object:
        """Takes the place of Trainer._evaluate."""
        metrics: dict[str, float] = {}

        def evaluate() -> dict[str, float]:
            modes = [(layer, layer.training) for layer in self.adapter.network.modules()]
            metrics.update(plain(trial, keys, skip_scheduler or self.defers_plateau))
            for layer, mode in modes:
                layer.training = mode
            return self.pick_numbers(metrics)

        self.adapter.hooks.validations.run_validation(self.trainer.state.global_step, evaluate)
        return metrics

    def pick_numbers(self, metrics: dict[str, float]) -> dict[str, float]:
        names = sorted(metrics, key=lambda name: name != name_metric(self.arguments))
        hidden = () if self.adapter.hooks.state.is_full else ("num_input_tokens_seen",)
        return {n: metrics[n] for n in names if not n.endswith(TIMES) and n not in hidden}

    def evaluates_in_steps(self) -> bool:
        """A job without a state evaluates there only to see what the user's own methods do."""
        adapter = self.adapter
        is_own = any(name in adapter.overridden for name in private.EVALUATING)
        return (adapter.hooks.state.is_full or is_own) and not adapter.unsupported.is_waived(
            "validation"
        )

    def begin_epoch(self) -> None:
        self.raise_event("on_epoch_begin")
        self.raise_event("on_step_begin")

    def run_step(self, step: int, rounds: list[list[ShardReport]]) -> None:
        adapter, trainer, control = self.adapter, self.trainer, self.trainer.control
        modes = [(layer, layer.training) for layer in read_layout(adapter.network).layers.values()]
        adapter.network.train()
        early = EarlyChanges(adapter, adapter.list_early_hooks(step, len(rounds)))
        if step == 0 and self.arguments.eval_on_start and adapter.hooks.state.is_full:
            private.evaluate_first(trainer)
        # The norm of the gradient, and the learning rate.
        shown: tuple[float | None, float | None] = None, None
        reports: list[ShardReport] = [
            report for some in rounds for report in some if "loss" in report
        ]
        total = sum(int(report.get("count", 0)) for report in reports)
        for number, some in enumerate(rounds):
            self.merge_round(some, total, len(rounds))
            if number + 1 == len(rounds):
                early.check()
                shown = self.apply_gradient(step)
                self.raise_event("on_step_end")
                self.log_save_evaluate(step, *shown)
            else:
                with early.watch_gradient():
                    self.raise_event("on_substep_end")
            if control.should_training_stop:
                break
        self.end_step(step, shown)
        set_modes(modes)  # training_step sets them anyway

    def merge_round(self, reports: list[ShardReport], total: int, rounds: int) -> None:
        trainer = self.trainer
        self.adapter.hooks.merger.merge_round(reports)
        examples = sum(report["examples"] for report in reports)
        for report in (report for report in reports if "loss" in report):
            share = report["examples"] / examples / rounds
            if "count" in report:
                share = report["count"] / max(total, 1)
            private.add_loss(trainer, report["loss"] * share)
            trainer.current_flos += report["flos"]
            trainer.state.num_input_tokens_seen += report["tokens"]
        if logs := reports and reports[0].get("logs"):
            # The curves have these from the shards.
            figures = dict(self.adapter.hooks.state.figures)
            trainer.log(logs)
            self.adapter.hooks.state.figures = figures

    def apply_gradient(self, step: int) -> tuple[float | None, float | None]:
        adapter, trainer, batches = self.adapter, self.trainer, self.adapter.batches
        is_logged = adapter.hooks.state.is_full
        with leave_mode():
            norm = private.clip_gradient(trainer, adapter.network, is_logged)
        self.raise_event("on_pre_optimizer_step")
        trainer.optimizer.step()
        self.raise_event("on_optimizer_step")
        rate = private.read_rate(trainer) if is_logged else None
        for config in adapter.parts.schedulers:
            if not config.get("reduce_on_plateau"):
                config["scheduler"].step()
        with leave_mode():
            adapter.network.zero_grad()
        done = batches.find_first(step) + batches.count_rounds(step)
        trainer.state.global_step = step + 1
        trainer.state.epoch = step // batches.steps_per_epoch + done / batches.count_epoch_rounds()
        return norm, rate

    def log_save_evaluate(self, step: int, norm: float | None, rate: float | None) -> None:
        adapter, trainer, control = self.adapter, self.trainer, self.trainer.control
        control.should_evaluate &= self.evaluates_in_steps() and adapter.has_validation()
        if not adapter.hooks.state.is_full:
            control.should_log = control.should_save = False
        epoch = step // adapter.batches.steps_per_epoch
        private.follow_control(trainer, adapter.network, epoch, norm, rate)

    def log_end(self) -> None:
        trainer = self.trainer
        trainer.store_flos()
        total = private.sum_losses(trainer)
        loss = total / max(trainer.state.global_step, 1)
        figures = dict(self.adapter.hooks.state.figures)
        trainer.log({"total_flos": trainer.state.total_flos, "train_loss": loss})
        self.adapter.hooks.state.figures = figures

    def end_step(self, step: int, shown: tuple[float | None, float | None]) -> None:
        adapter, control = self.adapter, self.trainer.control
        ends_epoch = (step + 1) % adapter.batches.steps_per_epoch == 0
        if control.should_epoch_stop and not ends_epoch and not control.should_training_stop:
            raise Refused(
                "trainer has a callback that sets should_epoch_stop, and a job skips no batch; "
                "want should_training_stop, or a shorter epoch",
                "trainer",
            )
        if ends_epoch or control.should_training_stop:
            # A script's model keeps the last step's weights if that step is also the best one.
            is_final = control.should_training_stop and self.arguments.load_best_model_at_end
            with adapter.hooks.checks.watch_scored(step + 1, "on_epoch_end", not is_final):
                self.raise_event("on_epoch_end")
            self.log_save_evaluate(step, *shown)
        if control.should_training_stop:
            if step + 1 < adapter.steps:
                adapter.hooks.state.stopped = "the trainer's should_training_stop is set"
            if adapter.hooks.state.is_full:
                self.log_end()
            with adapter.hooks.checks.watch_end(step + 1):
                self.raise_event("on_train_end")
            return
        with adapter.hooks.checks.watch_scored(step + 1, "on_epoch_begin or on_step_begin"):
            if ends_epoch:
                self.begin_epoch()
            else:
                self.raise_event("on_step_begin")


def mark_times(logs: dict[str, float]) -> None:
    logs.update({name: Reading(x) for name, x in logs.items() if name.endswith(TIMES)})
