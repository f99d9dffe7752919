"""Tells which methods, callbacks and arguments of a transformers.Trainer a job honours."""

from __future__ import annotations

import dataclasses
import math
from typing import Any

import transformers
from transformers.integrations.integration_utils import get_reporting_integration_callbacks
from transformers.trainer_pt_utils import AcceleratorConfig

from .objections import ADVISE_BEST, Objections

# The adapter calls these methods, or the Trainer does for it.
CALLED = (
    *("compute_loss", "compute_loss_context_manager", "autocast_smart_context_manager"),
    *("_prepare_input", "_prepare_inputs", "_get_num_items_in_batch"),
    *("create_optimizer", "create_scheduler", "get_optimizer_cls_and_kwargs"),
    *("get_decay_parameter_names", "get_train_dataloader", "_get_dataloader", "_get_train_sampler"),
    *("_set_signature_columns_if_needed", "_remove_unused_columns"),
    *("evaluate", "evaluation_loop", "prediction_step", "get_eval_dataloader", "_get_eval_sampler"),
    *("save_model", "_save"),
)

# Trainer.train does not call these methods either.
UNUSED = ("predict", "get_test_dataloader", "create_model_card", "push_to_hub")

# The methods above read these arguments, or the adapter follows them or compares them with the job.
FOLLOWED = (
    *(
        "per_device_train_batch_size",
        "gradient_accumulation_steps",
        "num_train_epochs",
        "max_steps",
    ),
    *("learning_rate", "lr_scheduler_type", "lr_scheduler_kwargs", "warmup_steps", "warmup_ratio"),
    *("optim", "optim_args", "weight_decay", "adam_beta1", "adam_beta2", "adam_epsilon"),
    *("max_grad_norm", "label_smoothing_factor", "label_names", "remove_unused_columns", "bf16"),
    *("gradient_checkpointing", "gradient_checkpointing_kwargs", "use_cache", "seed", "data_seed"),
    *("dataloader_drop_last", "train_sampling_strategy", "length_column_name"),
    *("eval_strategy", "eval_steps", "per_device_eval_batch_size", "prediction_loss_only"),
    *("eval_do_concat_batches", "eval_accumulation_steps", "include_for_metrics"),
    *("batch_eval_metrics", "metric_for_best_model", "greater_is_better"),
)

# These arguments change no weight. The job has its own hardware, logs and checkpoints.
HARMLESS = (
    *("output_dir", "use_cpu", "local_rank", "do_train", "do_eval", "do_predict", "eval_on_start"),
    *("disable_tqdm", "run_name", "project", "skip_memory_metrics", "full_determinism"),
    *("torch_empty_cache_steps", "include_num_input_tokens_seen", "eval_use_gather_object"),
)
HARMLESS_PREFIXES = ("log_", "logging_", "save_", "dataloader_", "ddp_", "hub_", "trackio_")

# These optimizers need nothing but step().
OPTIMIZERS = ("adamw_torch", "adamw_torch_fused", "adafactor", "sgd", "adagrad", "rmsprop")

REASONS = {
    "load_best_model_at_end": ADVISE_BEST,
    "fp16": "a job skips no step; want bf16",
    "report_to": "logged values become curves",
    "resume_from_checkpoint": "a job resumes from its own checkpoints",
}

# Each Trainer has some of these callbacks. They only decide when it logs, evaluates and saves.
SHOWING = ("DefaultFlowCallback", "ProgressCallback", "PrinterCallback")


def check_arguments(objections: Objections, arguments: Any) -> None:
    """A field of a subclass of TrainingArguments is read only by methods, which are checked."""
    for field in dataclasses.fields(transformers.TrainingArguments):
        name = field.name
        if name in FOLLOWED or name in HARMLESS or name.startswith(HARMLESS_PREFIXES):
            continue
        if not is_default(getattr(arguments, name), field):
            objections.add(name, REASONS.get(name, "an argument that the job does not follow"))
    if arguments.optim not in OPTIMIZERS:
        objections.add("optim", f"the job only calls step(); want one of {', '.join(OPTIMIZERS)}")
    seeds = {"seed": transformers.TrainingArguments.seed, "data_seed": None}
    for name, default in seeds.items():
        if (seed := getattr(arguments, name)) not in (default, objections.plan["seed"]):
            objections.add(name, f"the job draws the order and the dropout; want what.seed: {seed}")
    batch = arguments.per_device_train_batch_size * arguments.gradient_accumulation_steps
    objections.check_batch("per_device_train_batch_size", batch)
    if arguments.max_steps > 0:
        objections.check_steps("max_steps", arguments.max_steps)
    else:
        steps = math.ceil(arguments.num_train_epochs * objections.steps_per_epoch)
        objections.check_steps("num_train_epochs", steps)


def is_default(value: Any, field: dataclasses.Field[Any]) -> bool:
    """TrainingArguments replaces some defaults by empty values of another type."""
    if field.name == "accelerator_config":
        return bool(value == AcceleratorConfig())
    if field.default in (None, "", "none", dataclasses.MISSING):
        return value in (None, False, "", [], {})
    return bool(value == field.default)


def check_callbacks(objections: Objections, trainer: Any, period: int | None) -> None:
    """period has the steps between two evaluations."""
    reporting = get_reporting_integration_callbacks(trainer.args.report_to)
    showing = [*reporting, *(getattr(transformers, name) for name in SHOWING)]
    for callback in trainer.callback_handler.callbacks:
        kind = type(callback)
        if kind is transformers.EarlyStoppingCallback and not callback.early_stopping_threshold:
            mode = "max" if trainer.args.greater_is_better else "min"
            stop = {mode: name_metric(trainer.args), "patience": callback.early_stopping_patience}
            objections.check_stop(kind.__name__, stop, period)
        elif kind not in showing:
            objections.add(kind.__name__, "a callback that the job does not call")


def name_metric(arguments: Any) -> str:
    """Returns the name of metric_for_best_model among the numbers of an evaluation."""
    return "eval_" + (arguments.metric_for_best_model or "loss").removeprefix("eval_")
