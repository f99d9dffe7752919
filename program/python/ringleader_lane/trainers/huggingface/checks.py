"""Tells which methods, callbacks and arguments of a transformers.Trainer a job honours."""

from __future__ import annotations

import dataclasses
from typing import TYPE_CHECKING

import transformers
from transformers.trainer_pt_utils import AcceleratorConfig

from ...core.corrections import NAMESAKES, needs_correction
from ..unsupported import Unsupported
from . import private

if TYPE_CHECKING:
    from transformers import TrainerCallback, TrainingArguments

# The Trainer's own methods read these arguments, or the adapter compares them with the job.
FOLLOWED = (
    *("per_device_train_batch_size", "gradient_accumulation_steps", "num_train_epochs"),
    *("max_steps", "learning_rate", "lr_scheduler_type", "lr_scheduler_kwargs", "optim"),
    *("optim_args", "weight_decay", "max_grad_norm", "label_smoothing_factor", "label_names"),
    *("remove_unused_columns", "bf16", "use_cache", "seed", "data_seed", "length_column_name"),
    *("train_sampling_strategy", "group_by_length", "per_device_eval_batch_size", "adafactor"),
    *("prediction_loss_only", "batch_eval_metrics", "metric_for_best_model", "greater_is_better"),
    *("average_tokens_across_devices", "load_best_model_at_end", "report_to", "torch_compile"),
)
FOLLOWED_PREFIXES = (
    *(
        "warmup_",
        "adam_",
        "eval_",
        "include_",
        "gradient_checkpointing",
        "activation_checkpointing",
    ),
)
# The same, but a job may waive them, and then goes on without them.
WAIVABLE = ("neftune_noise_alpha", "use_liger_kernel", "liger_kernel_config", "tf32", "eval_delay")

# These arguments change no weight. The job has its own hardware, logs and checkpoints.
HARMLESS = (
    *("output_dir", "use_cpu", "no_cuda", "local_rank", "do_train", "do_eval", "do_predict"),
    *("disable_tqdm", "run_name", "project", "skip_memory_metrics", "full_determinism"),
    *("torch_empty_cache_steps", "overwrite_output_dir", "ignore_data_skip", private.GPUS),
    *("half_precision_backend", "use_legacy_prediction_loop"),
    *("restore_callback_states_from_checkpoint", "enable_jit_checkpoint", "fsdp_config"),
    *("resume_from_checkpoint",),  # only scripts read it, and pass it to train()
)
HARMLESS_PREFIXES = (
    *("log_", "logging_", "save_", "dataloader_", "ddp_", "hub_", "trackio_", "push_to_hub"),
    "torch_compile_",
)

# These optimizers need nothing but step().
OPTIMIZERS = ("adamw_torch", "adamw_torch_fused", "adafactor", "sgd", "adagrad", "rmsprop")

# The reason, and what a waiver does.
REASONS = {
    "fp16": ("a job skips no step; want bf16", "the job computes in float32"),
    "auto_find_batch_size": ("no machine decides a job's batch", "the batch stays as it is"),
}

# Each Trainer has one of these callbacks. They only show its progress.
SHOWING = (
    "ProgressCallback",
    "PrinterCallback",
    "NotebookProgressCallback",
    "JITCheckpointCallback",
)


def check_arguments(unsupported: Unsupported, arguments: TrainingArguments) -> dict[str, object]:
    """Returns the defaults of the arguments that the Trainer must not see.

    A field of a subclass of TrainingArguments is read only by methods, which the job calls.
    """
    defaults = {}
    for field in dataclasses.fields(transformers.TrainingArguments):
        name = field.name
        is_followed = name in FOLLOWED or name.startswith(FOLLOWED_PREFIXES)
        if is_followed or name in HARMLESS or name.startswith(HARMLESS_PREFIXES):
            continue
        if is_default(getattr(arguments, name), field):
            continue
        if name not in WAIVABLE:
            unsupported.add(name, *REASONS.get(name, ("an argument that the job does not follow",)))
        if unsupported.is_waived(name) and field.default is not dataclasses.MISSING:
            defaults[name] = field.default
    if arguments.optim not in OPTIMIZERS:
        want = f"the job only calls step(); want one of {', '.join(OPTIMIZERS)}"
        unsupported.add("optim", want, "the job does so")
    if arguments.torch_compile:
        unsupported.notes.append(
            "trainer has torch_compile, and the job runs the model uncompiled; compile its layers "
            "individually instead"
        )
    if not unsupported.plan["nproc"]:
        check_seeds(unsupported, arguments)
    return {name: x for name, x in defaults.items() if name != "accelerator_config"}


def check_seeds(unsupported: Unsupported, arguments: TrainingArguments) -> None:
    for name, default in ("seed", transformers.TrainingArguments.seed), ("data_seed", None):
        if (seed := getattr(arguments, name)) not in (default, unsupported.plan["seed"]):
            reason = f"the job draws the order and the dropout; want what.seed: {seed}"
            unsupported.add(name, reason, "it has its own seed")


def is_default(value: object, field: dataclasses.Field[object]) -> bool:
    """TrainingArguments replaces some defaults by empty values of another type."""
    if field.name == "accelerator_config":
        return bool(value == AcceleratorConfig())
    if field.default in (None, "", "none", dataclasses.MISSING):
        return value in (None, False, "", [], {})
    return bool(value == field.default)


def is_tracker(callback: TrainerCallback) -> bool:
    """Tells whether a callback only reports, to a terminal or to a service."""
    modules = [kind.__module__ for kind in type(callback).__mro__]
    is_integration = any(name.startswith("transformers.integrations") for name in modules)
    if is_integration or type(callback).__name__ not in SHOWING:
        return is_integration
    # Version 0.13 also skips a class of the user's that only has such a name.
    return modules[0].startswith("transformers.") or not needs_correction(NAMESAKES)


def describe_stop(
    arguments: TrainingArguments, callback: TrainerCallback
) -> dict[str, object] | None:
    """Returns what.stop for a callback, if that does the same."""
    if (
        type(callback) is not transformers.EarlyStoppingCallback
        or callback.early_stopping_threshold
    ):
        return None
    return {**describe_best(arguments), "patience": callback.early_stopping_patience}


def describe_best(arguments: TrainingArguments) -> dict[str, str]:
    return {"max" if arguments.greater_is_better else "min": name_metric(arguments)}


def name_metric(arguments: TrainingArguments) -> str:
    """Returns the name of metric_for_best_model among the numbers of an evaluation."""
    return "eval_" + (arguments.metric_for_best_model or "loss").removeprefix("eval_")
