"""What a user should know about a program that Ringleader trains all the same."""

from __future__ import annotations

import contextlib
import os
import sys

from .errors import describe_hidden, find_function
from .messages import ShardAnswer, ShardRequest
from .program import Program


def list_notes(
    program: Program, shards: list[ShardRequest], results: list[ShardAnswer]
) -> list[str]:
    """Returns sentences for the user. results are those of the first shards."""
    file, function = program.file, program.network.function
    notes = [
        f"{os.path.basename(file)} reads the environment variable {name} and does not get it, "
        "because the name may be that of a credential; pass the value in what.program.config"
        for name in sorted(program.withheld)
    ]
    notes += [f"{find_function(file, at)}: {text}" for at, text in program.network.notes]
    notes += filter(None, map(describe_hidden, list(sys.modules)))
    for name in ("optimizer", "update"):
        if program.functions.has(name) and not program.has_recipe:
            notes.append(
                f"{find_function(file, name)}: the job does not call {name}; "
                "for the program's own update, set what.optimizer.name to program"
            )
    if not any(result["count"] for result in results):
        notes.append(
            f"{find_function(file, function)}: {function} returns the count 0 for the first "
            "shards; a step in which nothing counts has the loss 0"
        )
    elif is_mean(program, shards[0]):
        notes.append(
            f"{find_function(file, function)}: {function} seems to return the mean over the "
            "examples, which makes loss and gradient too small; want the sum, or (mean, 1)"
        )
    return notes


def is_mean(program: Program, shard: ShardRequest) -> bool:
    """Tells whether the losses of two halves of a shard add up to twice that of the whole.

    A program may work only with full batches, so an error proves nothing.
    """
    indices = shard["indices"]
    half = len(indices) // 2
    if not half:
        return False
    with contextlib.ExitStack() as block:
        block.enter_context(contextlib.suppress(Exception))
        block.enter_context(contextlib.redirect_stdout(None))
        if "torch._dynamo" in sys.modules:  # other shapes would be compiled again
            block.enter_context(sys.modules["torch"].compiler.set_stance("force_eager"))
        whole = program.compute_loss(shard)
        if whole.divisor is None:
            parts = indices[:half], indices[half:]
            total = sum(program.compute_loss({**shard, "indices": p}).total for p in parts)
            return bool(1.6 < total / whole.total < 2.4)
    return False
