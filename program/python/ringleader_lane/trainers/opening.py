"""Calls the function trainer of a program, and chooses the adapter for what it returns."""

from __future__ import annotations

import contextlib
import sys
import traceback
from collections.abc import Iterator
from typing import TYPE_CHECKING, Any

from ..checks.fingerprint import fingerprint
from ..checks.versions import note_untested
from ..data.dataset import IndexedData
from ..runtime.errors import Refused
from ..runtime.functions import Functions
from ..runtime.messages import OpenRequest, Plan
from ..runtime.seeds import keep_generators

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
    from .deferred import defer_gpu

    parts = reach_trainer(functions, request)
    with defer_gpu(), blame_versions():
        return choose_adapter(functions, request["plan"], parts)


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


def reach_trainer(functions: Functions, request: OpenRequest) -> list[Any]:
    """Returns the values of the function trainer, or the same from a script's call."""
    if not functions.is_script:
        return call_trainer(functions, request["config"])
    from ..scripts.capture import capture_call

    parts = capture_call(request["file"], request["source"], request["config"], request["scratch"])
    functions.module = sys.modules["__main__"]
    return parts


def call_trainer(functions: Functions, config: Any) -> list[Any]:
    from .deferred import defer_gpu

    try:
        with defer_gpu():
            returned = functions.call("trainer", config)
    except Exception as error:
        refuse_sharding(error)
        raise
    return list(returned) if isinstance(returned, tuple) and returned else [returned]


def hash_examples(data: Any) -> str:
    """Tells whether a script has the same training data in two processes."""
    with keep_generators():
        return fingerprint([len(data), IndexedData(data, lambda: None).hash_some()])


def choose_adapter(functions: Functions, plan: Plan, parts: list[Any]) -> Adapter:
    if len(parts) == 1 and is_instance(parts[0], "transformers.trainer", "Trainer"):
        from .huggingface import HuggingFaceAdapter

        return HuggingFaceAdapter(functions, plan, parts[0])
    for package in LIGHTNING:
        if any(is_instance(part, package, "Trainer") for part in parts):
            raise Refused(
                "trainer returned a Trainer of Lightning, which does not keep its arguments; "
                "want them as a dict, as in: return module, data, dict(max_epochs=3)",
                "trainer",
            )
        if is_instance(parts[0], package, "LightningModule"):
            from .lightning import LightningAdapter

            return LightningAdapter(functions, plan, sys.modules[package], parts)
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
