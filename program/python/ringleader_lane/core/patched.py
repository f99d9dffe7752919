"""The names of libraries that this package replaces, assigns or looks for.

If a library drops such a name, nothing raises an error, and the patch has no effect. So the
preflight looks for each one. tests/test_patched.py checks that the table is complete.
"""

from __future__ import annotations

import contextlib
import importlib
import sys
from collections.abc import Iterable
from typing import NamedTuple

from .dynamo import list_code
from .libraries import LIGHTNING
from .versions import read_minor


class Patched(NamedTuple):
    module: str
    owner: str  # a class of the module; empty: the module itself
    names: str  # with spaces between them
    since: str = "0"  # the library's first version with these names, among the tested ones
    is_lazy: bool = False  # the names matter only if the program imports the module


OF_TORCH = (
    Patched("torch.nn.modules.module", "Module", "_buffers _parameters _modules"),
    Patched("torch.nn.modules.module", "Module", "_non_persistent_buffers_set"),
    Patched("torch.optim.lr_scheduler", "LRScheduler", "_last_lr _step_count _opt_called"),
    Patched("torch.optim.lr_scheduler", "SequentialLR", "_schedulers"),
    Patched("torch.optim.lr_scheduler", "CyclicLR", "_scale_fn_custom"),
    Patched("torch.utils.data._utils.worker", "", "_worker_info"),
    Patched("torch.cuda", "", "_tls"),
    Patched("torch.cuda.memory", "memory_stats_as_nested_dict", "_cuda_memoryStats"),
    Patched("torch._dynamo.eval_frame", "OptimizedModule", "_orig_mod", is_lazy=True),
    Patched("torch.distributed.distributed_c10d", "", "_World _get_default_group", is_lazy=True),
    Patched("torch.distributed.distributed_c10d", "_World", "default_pg", is_lazy=True),
)
OF_TORCHMETRICS = (
    Patched("torchmetrics.metric", "Metric", "_computed _forward_cache _update_count"),
    Patched(
        "torchmetrics.collections",
        "MetricCollection",
        "_enable_compute_groups _groups _groups_checked",
    ),
)
# The modules are below either package of Lightning.
OF_LIGHTNING = (
    Patched("core.module", "LightningModule", "_trainer _current_fx_name _metric_attributes"),
    Patched("core.module", "LightningModule", "_device _dtype global_rank local_rank"),
    Patched("trainer.trainer", "Trainer", "_default_root_dir global_rank local_rank device_ids"),
    Patched("loops.evaluation_loop", "_EvaluationLoop", "_evaluation_step _on_evaluation_end"),
    Patched("loops.evaluation_loop", "_EvaluationLoop", "_combined_loader _max_batches"),
    Patched("loops.fit_loop", "_FitLoop", "_combined_loader"),
    Patched("loops.fit_loop", "_FitLoop", "_last_val_time _train_start_time", "2.6"),
    Patched(
        "loops.training_epoch_loop",
        "_TrainingEpochLoop",
        "_batches_that_stepped _num_ready_batches_reached",
    ),
    Patched(
        "trainer.connectors.logger_connector.logger_connector",
        "_LoggerConnector",
        "_current_fx _first_loop_iter _callback_metrics _logged_metrics _progress_bar_metrics",
    ),
    Patched("loggers.csv_logs", "CSVLogger", "_name _version"),
    Patched("strategies.ddp", "DDPStrategy", "_ddp_comm_hook"),
    Patched("strategies.single_device", "SingleDeviceStrategy", "_root_device"),
    Patched("callbacks.model_checkpoint", "ModelCheckpoint", "_find_last_checkpoints"),
)
TRAINER = "transformers.trainer", "Trainer"
OF_TRANSFORMERS = (
    Patched(*TRAINER, "_total_loss_scalar _globalstep_last_logged current_flos gather_function"),
    Patched(*TRAINER, "_created_lr_scheduler current_gradient_accumulation_steps _internal_call"),
    Patched(*TRAINER, "_evaluate _save _save_checkpoint _inner_training_loop _wrap_model"),
    Patched(*TRAINER, "_prepare_input _prepare_inputs _get_num_items_in_batch get_batch_samples"),
    Patched(*TRAINER, "_get_dataloader _get_train_sampler _get_eval_sampler"),
    Patched(*TRAINER, "_set_signature_columns_if_needed _remove_unused_columns"),
    Patched(*TRAINER, "set_initial_training_values evaluation_loop prediction_step"),
    Patched(*TRAINER, "_tr_loss _initial_num_input_tokens_seen _track_num_input_tokens", "5.17"),
    Patched(*TRAINER, "_run_epoch _finalize_training _clip_grad_norm _get_grad_norm", "5.17"),
    Patched("transformers.trainer_callback", "CallbackHandler", "call_event on_train_begin"),
    Patched("transformers.training_args", "TrainingArguments", "_setup_devices _n_gpu"),
    Patched("transformers.training_args", "TrainingArguments", "process_index parallel_mode"),
    Patched("accelerate.accelerator", "Accelerator", "_models process_index local_process_index"),
    Patched("accelerate.accelerator", "Accelerator", "backward free_memory prepare_data_loader"),
    Patched(
        "transformers.generation", "GenerationConfig", "_get_default_generation_params", "5.17"
    ),
    Patched("accelerate.state", "PartialState", "num_processes"),
    Patched("trl.trainer.grpo_trainer", "GRPOTrainer", "_buffered_inputs", is_lazy=True),
    Patched("trl.trainer.rloo_trainer", "RLOOTrainer", "_buffered_inputs", is_lazy=True),
    Patched("trl.trainer.sft_trainer", "SFTTrainer", "_total_train_tokens", "1.20", is_lazy=True),
)


def list_tables() -> dict[str, tuple[Patched, ...]]:
    """Returns the rows that apply once a module is imported."""
    tables = {"torch": OF_TORCH, "torchmetrics": OF_TORCHMETRICS, TRAINER[0]: OF_TRANSFORMERS}
    for package in LIGHTNING:
        rows = (row._replace(module=f"{package}.{row.module}") for row in OF_LIGHTNING)
        tables[package] = tuple(rows)
    return tables


def list_known(row: Patched) -> set[str]:
    """Returns the names that an owner defines, and those that its code uses."""
    with contextlib.suppress(ImportError, AttributeError):
        module = importlib.import_module(row.module)
        if not row.owner:
            return set(vars(module))
        owner = getattr(module, row.owner)
        known = set(dir(owner))
        for part in getattr(owner, "__mro__", [owner]):
            for code in list_code(part, part.__module__):
                known.update(code.co_names, code.co_varnames)
        return known
    return set()


def note_rows(rows: Iterable[Patched]) -> list[str]:
    missing: dict[str, list[str]] = {}  # by library and version
    for row in rows:
        package = row.module.partition(".")[0]
        version = str(getattr(sys.modules.get(package), "__version__", ""))
        if row.is_lazy and row.module not in sys.modules:
            continue
        if read_minor(version) < read_minor(row.since):
            continue
        for name in sorted(set(row.names.split()) - list_known(row)):
            place = f"{row.owner or row.module}.{name}"
            missing.setdefault(f"{package} {version}", []).append(place)
    return [
        f"how.python has {library}, which lacks {', '.join(names)}; Ringleader relies on that, so "
        "the job may train differently from the library; install a tested version"
        for library, names in missing.items()
    ]


def note_missing_names() -> list[str]:
    """Returns a note for each imported library that lacks a name."""
    tables = [rows for module, rows in list_tables().items() if module in sys.modules]
    return note_rows(row for rows in tables for row in rows)
