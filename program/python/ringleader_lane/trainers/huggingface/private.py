"""The private names of transformers and Accelerate that a job uses. Check them in each version."""

from __future__ import annotations

import functools
import time
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

import torch

from ...core.patching import replace_attributes

if TYPE_CHECKING:
    from transformers import Trainer

# Attributes of the Trainer that read_library has, and others that the library manages.
SUMS = ("_tr_loss", "_total_loss_scalar", "_globalstep_last_logged", "current_flos")
OF_LIBRARY = (
    *(*SUMS, "state", "control", "current_gradient_accumulation_steps", "gather_function"),
    *("train_dataset", "eval_dataset", "optimizer", "lr_scheduler", "_created_lr_scheduler"),
    "compute_loss",
)
# Attributes of TrainingArguments: the caches behind device and n_gpu.
DEVICE, GPUS = "_setup_devices", "_n_gpu"
PREPARED_MODELS = "_models"  # of an Accelerator
EVALUATE, SAVE_CHECKPOINT = "_evaluate", "_save_checkpoint"  # methods of the Trainer
KEPT_BATCHES = "_buffered_inputs"  # of those trainers of TRL that generate for several steps
TOKEN_TALLY = "_total_train_tokens"  # of TRL's trainers, which log it as num_tokens

# Overrides of these methods need no state of their own, and no job can waive them.
EVALUATING = ("evaluate", "evaluation_loop", "prediction_step")
STATELESS = (
    *("compute_loss", "compute_loss_context_manager", "autocast_smart_context_manager"),
    *("_prepare_input", "_prepare_inputs", "_get_num_items_in_batch"),
    *("create_optimizer", "create_scheduler", "get_optimizer_cls_and_kwargs"),
    *("get_decay_parameter_names", "get_train_dataloader", "_get_dataloader", "_get_train_sampler"),
    *("_set_signature_columns_if_needed", "_remove_unused_columns"),
    *(*EVALUATING, "get_eval_dataloader", "_get_eval_sampler", "save_model", "_save"),
    *("predict", "get_test_dataloader", "create_model_card", "push_to_hub"),
)

# The job takes the place of these methods.
REPLACED = (
    *("train", "_inner_training_loop", "_run_epoch", "_finalize_training", "get_batch_samples"),
    *("set_initial_training_values", "_wrap_model"),
)


def start_sums(trainer: Trainer) -> None:
    trainer._tr_loss, trainer._total_loss_scalar = torch.zeros(()), 0.0
    trainer._globalstep_last_logged = trainer._initial_num_input_tokens_seen = 0


def add_loss(trainer: Trainer, loss: torch.Tensor) -> None:
    trainer._tr_loss += loss


def sum_losses(trainer: Trainer) -> float:
    return trainer._total_loss_scalar + float(trainer._tr_loss)


def count_items(trainer: Trainer, batch: object, device: torch.device) -> torch.Tensor | int | None:
    """Returns num_items_in_batch."""
    count = trainer._get_num_items_in_batch
    if getattr(count, "__module__", "") != "transformers.trainer":
        return count([batch], device)
    # Version 4.57 gathers the count even in one process. The job adds up the shards' counts itself,
    # so the preflight must not take that call for a different loss.
    with replace_attributes(trainer.accelerator, gather=lambda own: own):
        return count([batch], device)


def settle_generation(plain: Callable[..., object]) -> Callable[..., object]:
    """Makes Seq2SeqTrainer.prediction_step fill in the generation's defaults before the first batch.

    Version 5 does so after that batch, which therefore has another limit of its length. The
    metrics would depend on whether a process has evaluated before.
    """

    @functools.wraps(plain)
    def prediction_step(
        trainer: Any, model: Any, inputs: Any, prediction_loss_only: bool, *rest: Any, **more: Any
    ) -> object:
        if trainer.args.predict_with_generate and not prediction_loss_only:
            config = trainer.model.generation_config
            if hasattr(config, "_get_default_generation_params"):
                config.update(**config._get_default_generation_params(), defaults_only=True)
        return plain(trainer, model, inputs, prediction_loss_only, *rest, **more)

    return prediction_step


def count_tokens(trainer: Trainer, batch: dict[str, torch.Tensor]) -> int:
    """Returns what a batch adds to num_input_tokens_seen."""
    if hasattr(trainer, "_track_num_input_tokens"):
        with replace_attributes(trainer.state, num_input_tokens_seen=0):
            trainer._track_num_input_tokens(batch)
            return int(trainer.state.num_input_tokens_seen)
    kind = trainer.args.include_num_input_tokens_seen
    name = getattr(trainer.model, "main_input_name", "input_ids")
    if kind in ("no", False) or name not in batch:
        return 0
    has_mask = kind == "non_padding" and "attention_mask" in batch
    return int(batch["attention_mask"].sum() if has_mask else batch[name].numel())


def clip_gradient(trainer: Trainer, network: torch.nn.Module, is_logged: bool) -> float | None:
    """Returns the norm, if the clipping or the logs need it."""
    limit, norm = trainer.args.max_grad_norm or 0, None
    if limit > 0 and hasattr(trainer, "_clip_grad_norm"):
        norm = trainer._clip_grad_norm(network)
    elif limit > 0:
        norm = trainer.accelerator.clip_grad_norm_(network.parameters(), limit)
    if is_logged and hasattr(trainer, "_get_grad_norm"):
        norm = trainer._get_grad_norm(network, grad_norm=norm)
    return norm


def read_rate(trainer: Trainer) -> float:
    return trainer._get_learning_rate()


def evaluate_first(trainer: Trainer) -> None:
    """Is eval_on_start."""
    trainer._evaluate(None, None, skip_scheduler=True)


def follow_control(
    trainer: Trainer, network: torch.nn.Module, epoch: int, norm: float | None, rate: float | None
) -> None:
    """Logs, evaluates and saves, as far as trainer.control says."""
    keys = vars(trainer).get("ignore_keys_for_eval")
    trainer._maybe_log_save_evaluate(
        trainer._tr_loss, norm, network, None, epoch, keys, time.time(), learning_rate=rate
    )


def save_checkpoint(trainer: Trainer, network: torch.nn.Module) -> None:
    trainer._save_checkpoint(network, None)


def save_without_push(trainer: Trainer, directory: str) -> None:
    trainer.save_model(directory, _internal_call=True)


def place_model(trainer: Trainer, network: torch.nn.Module) -> None:
    trainer._move_model_to_device(network, trainer.args.device)
