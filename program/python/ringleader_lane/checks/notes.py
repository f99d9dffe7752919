"""What a user should know about a program that Ringleader trains all the same."""

from __future__ import annotations

import contextlib
import functools
import json
import os
import sys
from collections.abc import Iterator
from typing import Any, cast

from ..runtime.errors import describe_hidden, find_function
from ..runtime.messages import ShardAnswer, ShardRequest
from ..runtime.program import Program


def list_notes(
    program: Program, shards: list[ShardRequest], results: list[ShardAnswer]
) -> list[str]:
    """Returns sentences for the user. results are those of the first shards."""
    file, function = program.file, program.network.function
    notes = [
        f"{os.path.basename(file)} reads the environment variable {name} and does not get it, "
        "because the name may be that of a credential; name it in how.secrets, "
        "or give a public value in what.program.env or what.program.config"
        for name in sorted(program.withheld)
    ]
    racing: set[str] = set()
    for step in list_probed_steps(program):
        probed: list[ShardRequest] = [{**shard, "step": step} for shard in shards]
        with probe_program():
            racing.update(list_racing_buffers(program, probed))
            program.network.note_dropped(functools.partial(program.call_network, probed[0]))
    notes += [
        f"{find_function(file, function)}: {function} gives the buffer {name} another value in each "
        "shard, and a step keeps only that of the first shard; to learn from all examples, want a "
        "parameter, or a write in update"
        for name in sorted(racing)[:4]
    ]
    notes += [
        f"{find_function(file, at)}: {text}" for at, text in dict.fromkeys(program.network.notes)
    ]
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
            "shards; a step in which nothing counts has no loss"
        )
    elif is_mean(program, shards[0]):
        notes.append(
            f"{find_function(file, function)}: {function} seems to return the mean over the "
            "examples, which makes loss and gradient too small; want the sum, or (mean, 1)"
        )
    return notes


def list_probed_steps(program: Program) -> list[int]:
    """A function that gets the step may do more after a warm-up."""
    functions = program.functions
    follows_step = {"step", "epoch"}.intersection(
        functions.wanted.get(program.network.function, ())
    )
    return [0, functions.steps - 1] if follows_step and functions.steps > 1 else [0]


@contextlib.contextmanager
def probe_program() -> Iterator[None]:
    """Surrounds calls that no step makes. An error proves nothing: a batch may have to be full."""
    with contextlib.ExitStack() as block:
        block.enter_context(contextlib.suppress(Exception))
        block.enter_context(contextlib.redirect_stdout(None))
        if "torch._dynamo" in sys.modules:  # other shapes would be compiled again
            block.enter_context(sys.modules["torch"].compiler.set_stance("force_eager"))
        yield


def list_racing_buffers(program: Program, shards: list[ShardRequest]) -> list[str]:
    """Returns the buffers to which two shards give other values. A step keeps those of one."""
    if not program.has_recipe or len(shards) < 2 or not getattr(program.network, "pristine", None):
        return []
    written = []
    for shard in shards:
        answer = program.add_gradient({**shard, "owns_buffers": True}, program.load_batch(shard))
        written.append(json.loads(answer["extra"])["buffers"])
    averaged = getattr(program.network, "running", ())
    names = sorted({*written[0], *written[1]}.difference(averaged))
    return [name for name in names if written[0].get(name) != written[1].get(name)]


def is_mean(program: Program, shard: ShardRequest) -> bool:
    """Tells whether the losses of two halves of a shard add up to twice that of the whole.

    A softmax over the batch falls with the batch's size, so its halves add up to less. Its mean
    shows in a half that comes twice, which would at least double a sum.
    """
    key = "attached" if shard["joint"] else "indices"  # a joint loss has halves of the shards
    indices = [part for part in shard["attached"] if part] if shard["joint"] else shard["indices"]
    half = len(indices) // 2
    if not half:
        return False

    def compute(part: list[Any]) -> Any:
        return program.compute_loss(cast(ShardRequest, {**shard, key: part})).total

    with probe_program():
        whole = program.compute_loss(shard)
        if whole.divisor is None:
            first = compute(indices[:half])
            ratio = (first + compute(indices[half:])) / whole.total
            if 1.15 < ratio <= 1.6:
                return bool(compute(2 * indices[:half]) / first < 1.7)
            if ratio <= 1.15 and len(indices) < 8:  # two halves of 2 have log 4, as the whole has
                reseeded = program.compute_loss({**shard, "seed": shard["seed"] ^ 4}).total
                return bool(
                    reseeded == whole.total and 1 < compute(2 * indices) / whole.total < 1.7
                )
            return bool(1.6 < ratio < 2.4)
    return False
