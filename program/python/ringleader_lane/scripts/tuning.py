"""Leaves Tuner.lr_find to Lightning, in a copy of the process: CUDA fails after a backward pass."""

from __future__ import annotations

import tempfile
from collections.abc import Callable
from inspect import BoundArguments
from types import ModuleType

import torch

from ..core.copies import call_in_copy
from ..trainers.lightning import private
from ..usercode.world import World


def find_rate(library: ModuleType, plain: Callable[..., object], call: BoundArguments) -> object:
    """plain is lr_find. Each process of the job gets the same result."""
    given, parsing = call.arguments, private.import_part(library, "utilities.parsing")
    model, names = given["model"], ("lr", "learning_rate", given.get("attr_name") or "lr")

    def search() -> tuple[object, dict[str, object]]:
        torch.set_num_threads(1)
        with tempfile.TemporaryDirectory() as folder:
            private.isolate_tuner(given["self"], folder)
            found = plain(*call.args, **call.kwargs)
        present = (name for name in names if parsing.lightning_hasattr(model, name))
        return found, {name: parsing.lightning_getattr(model, name) for name in present}

    found, rates = call_in_copy(search)
    for name, rate in rates.items():
        if rate != parsing.lightning_getattr(model, name):
            parsing.lightning_setattr(model, name, rate)
    World.notes.append("trainer runs lr_find as one process on the CPU, and keeps only its result")
    return found
