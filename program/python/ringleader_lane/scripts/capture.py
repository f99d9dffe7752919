"""Runs a script in a worker, up to its call of fit or train.

The script has a thread of its own, which never returns from that call. An exception would run its
finally blocks, which may remove its data, or save a model that is not trained.
"""

from __future__ import annotations

import functools
import os
import queue
import signal
import sys
import threading
from types import ModuleType
from typing import TYPE_CHECKING, Any

import torch

from ..core.errors import Refused
from ..core.libraries import LIGHTNING, refuse_sharding
from ..core.objections import add_objection
from ..torch.lazy_cuda import answer_for_gpu, stay_on_host
from ..torch.private import is_casting
from ..trainers.attributes.folder import Folder, mirror_folders
from ..trainers.lightning.private import find_used_logs
from ..usercode.paths import audit_events
from ..usercode.world import World
from .intercepting import NO_CALL, Call, Interception
from .starting import Script, prepare_script

if TYPE_CHECKING:
    from transformers import TrainingArguments

# Variables that switch trackers off.
OFFLINE = {"WANDB_MODE": "disabled", "COMET_MODE": "disabled", "NEPTUNE_MODE": "debug"}
STACK_BYTES = 64 << 20


def keep_quiet(interception: Interception, scratch: str, replaced: list[str]) -> None:
    """Keeps a worker's copy of the script from its trackers and from its folder of outputs.

    replaced gets each output_dir of the script's.
    """
    os.environ.update(OFFLINE, MLFLOW_TRACKING_URI=f"file:{scratch}/mlflow")

    def patch_arguments(module: ModuleType) -> None:
        interception.patch_arguments(module)
        plain = module.TrainingArguments.__post_init__

        @functools.wraps(plain)
        def post_init(arguments: TrainingArguments) -> None:
            replaced.extend(filter(None, [arguments.output_dir]))
            vars(arguments).update(output_dir=scratch, report_to="none", push_to_hub=False)
            plain(arguments)

        interception.change(module.TrainingArguments, __post_init__=post_init)

    def patch_hydra(module: ModuleType) -> None:
        plain = module.Hydra.run

        def run(hydra: object, *arguments: object, overrides: list[str], **keywords: object) -> Any:
            own = [word for word in overrides if not word.startswith("hydra.run.dir=")]
            return plain(
                hydra, *arguments, overrides=[*own, f"hydra.run.dir='{scratch}'"], **keywords
            )

        interception.change(module.Hydra, run=run)

    def patch_lightning(module: ModuleType) -> None:
        interception.patch_lightning(module)
        sys.modules["lightning_utilities.core.rank_zero"].rank_zero_only.rank = 1

    interception.patches["transformers.training_args"] = patch_arguments
    interception.patches["hydra._internal.hydra"] = patch_hydra
    interception.patches |= {f"{name}.trainer.trainer": patch_lightning for name in LIGHTNING}


def capture_call(
    script: Script, config: dict[str, object], scratch: str, nproc: int
) -> list[object]:
    """Returns what a function trainer would. The script's globals are then those of __main__."""
    outcome: queue.SimpleQueue[Call | BaseException] = queue.SimpleQueue()

    def park(call: Call) -> None:
        check_autocast(call)
        outcome.put(call)
        threading.Event().wait()

    def run_thread() -> None:
        try:
            with stay_on_host():
                run_script()
            outcome.put(Refused(NO_CALL))
        except BaseException as error:
            outcome.put(error)

    os.makedirs(scratch, exist_ok=True)
    run_script = prepare_script(script, config)
    interception = Interception(park, nproc, may_use_gpu=False)
    replaced: list[str] = []
    keep_quiet(interception, scratch, replaced)
    with interception.changes, answer_for_gpu():
        interception.install()
        # Only the main thread may set handlers, and the worker decides about signals anyway.
        interception.change(signal, signal=lambda number, _: signal.getsignal(number))
        usual = threading.stack_size(STACK_BYTES)
        threading.Thread(target=run_thread, name="script", daemon=True).start()
        threading.stack_size(usual)
        found = outcome.get()
    if isinstance(found, BaseException):
        refuse_sharding(found)
        raise found
    with audit_events(lambda *_: None):  # the job does not depend on these listings
        redirect_outputs(found, scratch, replaced)
    return found.parts


def check_autocast(call: Call) -> None:
    """An autocast around the call holds only in the script's thread, so no training step has it.

    The library's own training differs only if the autocast is for its device, and if the trainer
    does not enter one of its own.
    """
    if not is_casting():
        return
    reason = "trainer is called within torch.autocast, which the job does not follow"
    argument = 'the argument precision="bf16-mixed" or bf16=True'
    if isinstance(arguments := call.parts[-1], dict):
        has_own = "16" in str(arguments.get("precision"))
    else:
        has_own = call.trainer.args.bf16 or call.trainer.args.fp16
    if has_own or not torch.is_autocast_enabled("cuda" if call.wants_gpu else "cpu"):
        World.notes.append(f"{reason}; want {argument}")
        return
    remedy = f"replace it with {argument}"
    add_objection("outer-autocast", "trainer", f"{reason}, so it would compute in float32", remedy)


def redirect_outputs(call: Call, scratch: str, replaced: list[str]) -> None:
    if isinstance(arguments := call.parts[-1], dict):
        replaced = [arguments["default_root_dir"]]
        arguments["default_root_dir"] = scratch
        Folder.logs = f"{scratch}-logs" if arguments["logger"] else ""
        Folder.calls = f"{scratch}-logger" if arguments["logger"] else ""
        if own := find_used_logs(call.trainer):
            mirror_folders(own, Folder.logs)
    else:
        replaced = [*replaced[-1:], call.trainer.args.output_dir]  # the script may have assigned it
        call.trainer.args.output_dir = scratch
    for own in replaced:
        mirror_folders(str(own), scratch)
    Folder.path, Folder.is_temporary = scratch, True
