"""Recognizes the libraries of trainers, and their errors, without importing them."""

from __future__ import annotations

import contextlib
import sys
import traceback
from collections.abc import Iterator
from typing import Any

from .errors import Refused
from .versions import note_untested

LIGHTNING = ("lightning.pytorch", "pytorch_lightning")


def is_instance(value: Any, module: str, name: str) -> bool:
    """Is isinstance for a class whose module need not be installed."""
    return isinstance(value, getattr(sys.modules.get(module), name, ()))


def note_wrapped(network: Any) -> list[tuple[str, str]]:
    """Names a LightningModule in what the function model of a program has returned."""
    text = (
        "that no trainer runs: its global_step and current_epoch stay 0, and its hooks are not "
        "called; want a function trainer that returns it (docs/guides/trainer/run.md)"
    )
    return [
        ("model", f"model has a LightningModule, {type(layer).__name__}, {text}")
        for layer in network.modules()
        if any(is_instance(layer, package, "LightningModule") for package in LIGHTNING)
    ][:1]


@contextlib.contextmanager
def blame_versions() -> Iterator[None]:
    """Names an untested library in an error that may come from what it lacks."""
    try:
        yield
    except (AttributeError, ImportError, TypeError) as error:
        if untested := note_untested(of_trainers=True):
            text = f"trainer fails with {type(error).__name__}: {error}; {untested[0]}"
            raise Refused(text, "trainer") from error
        raise


def refuse_sharding(error: BaseException) -> None:
    """Names DeepSpeed or FSDP if transformers has failed with them, and would advise a launcher."""
    for frame, _ in traceback.walk_tb(error.__traceback__):
        owner = frame.f_locals.get("self")
        arguments = getattr(owner, "__dict__", {}).get("args", owner)
        if is_instance(arguments, "transformers.training_args", "TrainingArguments"):
            for name in ("deepspeed", "fsdp"):
                if getattr(arguments, name, None):
                    raise refuse_argument(name) from error


def refuse_argument(name: str) -> Refused:
    return Refused(
        f"trainer has the argument {name}, and each worker of a job holds the whole model; "
        f"want no {name}",
        "trainer",
    )
