"""Calls the function trainer of a program, and chooses the adapter for what it returns."""

from __future__ import annotations

import sys
import traceback
from typing import TYPE_CHECKING, Any

from ..runtime.errors import Refused
from ..runtime.functions import Functions
from ..runtime.messages import OpenRequest

if TYPE_CHECKING:
    from .adapter import Adapter

LIGHTNING = ("lightning.pytorch", "pytorch_lightning")


def open_trainer(functions: Functions, request: OpenRequest) -> Adapter:
    """Returns an object whose methods are the functions of the program."""
    if not request["recipe"]:
        raise Refused(
            "trainer has its own optimizer; want what.optimizer: {name: program}", "trainer"
        )
    if "stream" in request or "data" in request:
        raise Refused("trainer has its own data; want no what.data and no stream", "trainer")
    try:
        returned = functions.call("trainer", request["config"])
    except Exception as error:
        refuse_sharding(error)
        raise
    parts = list(returned) if isinstance(returned, tuple) and returned else [returned]
    if len(parts) == 1 and is_instance(parts[0], "transformers.trainer", "Trainer"):
        from .huggingface import HuggingFaceAdapter

        return HuggingFaceAdapter(functions, request["plan"], parts[0])
    for package in LIGHTNING:
        if any(is_instance(part, package, "Trainer") for part in parts):
            raise Refused(
                "trainer returned a Trainer of Lightning, which does not keep its arguments; "
                "want them as a dict, as in: return module, data, dict(max_epochs=3)",
                "trainer",
            )
        if is_instance(parts[0], package, "LightningModule"):
            from .lightning import LightningAdapter

            return LightningAdapter(functions, request["plan"], sys.modules[package], parts)
    raise Refused(
        f"trainer returned a {type(parts[0]).__name__}; want a transformers.Trainer, or a "
        "LightningModule, its data and a dict of the arguments of Lightning's Trainer",
        "trainer",
    )


def note_wrapped(network: Any) -> list[tuple[str, str]]:
    """Names a LightningModule in what the function model of a program has returned."""
    text = (
        "that no trainer runs: its global_step and current_epoch stay 0, and its hooks are not "
        "called; want a function trainer that returns it (docs/guides/trainer/trainers.md)"
    )
    return [
        ("model", f"model has a LightningModule, {type(layer).__name__}, {text}")
        for layer in network.modules()
        if any(is_instance(layer, package, "LightningModule") for package in LIGHTNING)
    ][:1]


def is_instance(value: Any, module: str, name: str) -> bool:
    """Is isinstance for a class whose module need not be installed."""
    return isinstance(value, getattr(sys.modules.get(module), name, ()))


def refuse_sharding(error: Exception) -> None:
    """Names DeepSpeed or FSDP if transformers has failed with them, and would advise a launcher."""
    for frame, _ in traceback.walk_tb(error.__traceback__):
        owner = frame.f_locals.get("self")
        arguments = getattr(owner, "__dict__", {}).get("args", owner)
        if is_instance(arguments, "transformers.training_args", "TrainingArguments"):
            for name in ("deepspeed", "fsdp"):
                if getattr(arguments, name, None):
                    raise Refused(
                        f"trainer has the argument {name}, and each worker of a job holds the whole "
                        f"model; want no {name}",
                        "trainer",
                    ) from error
