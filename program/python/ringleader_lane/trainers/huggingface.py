"""Trains a transformers.Trainer, with those of its methods that compute and have no loop."""

from __future__ import annotations

import functools
import math
from collections.abc import Mapping
from typing import Any

import torch
import transformers
from accelerate.utils import convert_to_fp32
from torch.optim.lr_scheduler import ReduceLROnPlateau

from ..runtime.errors import Refused
from ..runtime.functions import Functions
from ..runtime.messages import Plan
from .adapter import Adapter
from .huggingfacechecks import CALLED, UNUSED, check_arguments, check_callbacks, name_metric
from .objections import Objections

# All workers must get the same numbers from an evaluation.
TIMES = ("_runtime", "_samples_per_second", "_steps_per_second", "_model_preparation_time")


class HuggingFaceAdapter(Adapter):
    keeps_modes = False

    def __init__(self, functions: Functions, plan: Plan, trainer: Any) -> None:
        super().__init__(functions, plan)
        self.trainer, self.network, self.arguments = trainer, trainer.model, trainer.args
        if self.arguments.device.type != "cpu":
            raise Refused(
                f"trainer is on {self.arguments.device}; want use_cpu=True in its arguments: "
                "the job moves the model and each batch to its GPU",
                "trainer",
            )
        if trainer.train_dataset is None:
            raise Refused("trainer has no train_dataset; want one", "trainer")
        # Only the process that updates has the present optimizer, so the Trainer keeps none.
        self.given = trainer.optimizer, trainer.lr_scheduler
        trainer.optimizer = trainer.lr_scheduler = None
        self.logged: dict[str, Any] = {}
        self.loader = self.open_loader()
        if trainer.eval_dataset is not None:
            self.evaluate = self.validate

    def open_loader(self) -> Any:
        """Returns the DataLoader as the Trainer makes it, before Accelerate wraps it."""
        self.arguments.dataloader_num_workers, self.arguments.dataloader_prefetch_factor = 0, None
        self.arguments.dataloader_persistent_workers = False
        self.arguments.dataloader_multiprocessing_context = None
        accelerator = self.trainer.accelerator
        accelerator.prepare = accelerator.prepare_data_loader = lambda loader, **_: loader
        try:
            loader = self.trainer.get_train_dataloader()
        finally:
            del accelerator.prepare, accelerator.prepare_data_loader
        if getattr(loader.worker_init_fn, "func", None) is transformers.trainer_utils.seed_worker:
            loader.worker_init_fn = None
        return loader

    def find_period(self) -> int | None:
        """Returns the steps between two evaluations of the Trainer, or None if it makes none."""
        strategy, steps = self.arguments.eval_strategy, self.arguments.eval_steps
        if strategy == "steps":
            return int(math.ceil(steps * self.functions.steps) if steps < 1 else steps)
        return self.functions.steps_per_epoch if strategy == "epoch" else None

    def check_trainer(self, objections: Objections) -> None:
        objections.check_methods(self.trainer, transformers.Trainer, (*CALLED, *UNUSED))
        check_arguments(objections, self.arguments)
        check_callbacks(objections, self.trainer, self.find_period())
        objections.check_loader(self.loader)
        if self.loader.batch_size not in (None, self.arguments.per_device_train_batch_size):
            batches = self.arguments.gradient_accumulation_steps
            objections.check_batch("batch_size", self.loader.batch_size * batches)

    def begin_training(self) -> None:
        trainer, arguments, network = self.trainer, self.arguments, self.network
        trainer.callback_handler.callbacks.clear()
        trainer.log = lambda logs, *_, **__: self.logged.update(logs)
        trainer.is_in_train, trainer.state.max_steps = True, self.functions.steps
        trainer.state.num_train_epochs = -(-self.functions.steps // self.functions.steps_per_epoch)
        trainer.current_gradient_accumulation_steps = 1
        # Accelerate would prepare the model for an evaluation, and so move and wrap it.
        trainer.accelerator._models.append(network)
        if arguments.gradient_checkpointing:
            options = dict(arguments.gradient_checkpointing_kwargs or {})
            own = {key: options.pop(key) for key in ("every_n_layers", "offload") if key in options}
            network.gradient_checkpointing_enable(
                gradient_checkpointing_kwargs=options or None, **own
            )
        tokenizers = transformers.PreTrainedTokenizerBase, transformers.ProcessorMixin
        if isinstance(trainer.processing_class, tokenizers) and hasattr(network, "config"):
            transformers.trainer_utils.align_special_tokens(network, trainer.processing_class)
        if arguments.bf16:
            self.cast_forward()

    def cast_forward(self) -> None:
        """Computes the network in bfloat16 and gives its outputs float32, as Accelerate does."""
        plain = self.network.forward

        @functools.wraps(plain)
        def forward(*arguments: Any, **keywords: Any) -> Any:
            with torch.autocast(self.find_device().type, torch.bfloat16):
                return convert_to_fp32(plain(*arguments, **keywords))

        self.network.forward = forward

    def set_step(self, step: int) -> None:
        state = self.trainer.state
        state.global_step, state.epoch = step, step / self.functions.steps_per_epoch
        self.arguments._setup_devices = self.find_device()  # the cache behind args.device
        self.logged = {}

    def compute_loss(self, batch: Any) -> tuple[torch.Tensor, int | None, Mapping[str, Any]]:
        trainer = self.trainer
        inputs = trainer._prepare_inputs(batch)
        items = trainer._get_num_items_in_batch([inputs], self.arguments.device)
        # The Trainer adds up the losses of the batches that it accumulates, unless it has no count.
        # A shard stands for one of them, so a loss that ignores the count has the Trainer's scale.
        batches = 1 if items is None and not trainer.compute_loss_func else self.count_batches()
        divisor = None if items is None else torch.as_tensor(items).clamp(min=1) * batches
        with trainer.compute_loss_context_manager():
            loss = trainer.compute_loss(self.network, inputs, num_items_in_batch=divisor)
        return loss * batches, None if items is None else int(items), self.logged

    def count_batches(self) -> int:
        """Returns the batches that the Trainer would accumulate in this step."""
        full: int = self.arguments.gradient_accumulation_steps
        done: int = self.trainer.state.global_step % self.functions.steps_per_epoch * full
        return max(1, min(full, len(self.loader) - done))

    def make_optimizer(self, objections: Objections) -> tuple[Any, list[dict[str, Any]]]:
        trainer = self.trainer
        trainer.optimizer, trainer.lr_scheduler = self.given
        try:
            trainer.create_optimizer()
            trainer.create_scheduler(num_training_steps=self.functions.steps)
            optimizer, scheduler = trainer.optimizer, trainer.lr_scheduler
        finally:
            trainer.optimizer = trainer.lr_scheduler = None
        if callable(getattr(optimizer, "train", None)):
            objections.add(type(optimizer).__name__, "the job does not call its train() and eval()")
        config = {"scheduler": scheduler, "interval": "step", "frequency": 1}
        greedy = getattr(transformers.optimization, "GreedyLR", ReduceLROnPlateau)
        if isinstance(scheduler, (ReduceLROnPlateau, greedy)):
            name = type(scheduler).__name__
            if name in self.plan["waive"]:
                return optimizer, []
            objections.check_validation(name, self.find_period())
            config.update(monitor=name_metric(self.arguments), reduce_on_plateau=True)
        return optimizer, [config]

    def step_optimizer(self, optimizer: Any) -> None:
        if (self.arguments.max_grad_norm or 0) > 0:
            torch.nn.utils.clip_grad_norm_(self.network.parameters(), self.arguments.max_grad_norm)
        optimizer.step()

    def validate(self, model: Any, config: Any, step: int) -> dict[str, Any]:
        """Is evaluate for a Trainer that has an eval_dataset."""
        self.set_step(step)
        numbers = self.trainer.evaluate()
        names = sorted(numbers, key=lambda name: name != name_metric(self.arguments))
        return {name: numbers[name] for name in names if not name.endswith(TIMES)}

    def export(self, model: Any, directory: str) -> None:
        self.trainer.save_model(directory, _internal_call=True)  # True: it pushes nothing
