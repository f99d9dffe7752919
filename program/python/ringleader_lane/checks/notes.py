"""What a user should know about a program that Ringleader trains all the same."""

from __future__ import annotations

import functools
import json
import os
import sys
from typing import Any, cast

from ..core.errors import find_function
from ..core.messages import InspectRequest, ShardRequest
from ..core.patched import note_missing_names
from ..core.probing import probe_program
from ..core.versions import note_untested
from ..runtime.program import Program
from ..usercode.blame import describe_hidden
from ..usercode.withheld import VISIBLE
from .gradients import Checked
from .onebatch import compare_with_batch, explain_difference
from .rounding import explain_rounding, list_rounded


def list_notes(
    program: Program,
    request: InspectRequest,
    shards: list[ShardRequest],
    checked: Checked,
) -> list[str]:
    """Returns sentences for the user. shards were checked; they may be a step's joint loss."""
    file, function = program.file, program.network.function
    bits = request["bits"]
    rounded = list_rounded(program, request["shards"][0], checked.lost, bits) if bits else []
    notes = [
        f"{os.path.basename(file)} reads the environment variable {name} and does not get it, "
        "because the name may be that of a credential; name it in how.secrets, "
        "or give a public value in what.program.env or what.program.config"
        for name in sorted(program.withheld - {VISIBLE})
    ]
    if VISIBLE in program.withheld:
        notes.append(
            f"{os.path.basename(file)} sets {VISIBLE}, which has no effect: each worker computes on "
            "the GPU of its --device"
            + ", which ringleader run chooses among those"
            * program.functions.is_script
        )
    notes += note_untested() + note_missing_names()
    racing: set[str] = set()
    steps = list_probed_steps(program)
    for step in steps:
        with probe_program():
            racing.update(list_racing_buffers(program, [{**s, "step": step} for s in shards]))
    difference = compare_with_batch(program, request["shards"][0])
    if steps[1:] and difference and not difference.tensors:
        last: ShardRequest = {**request["shards"][0], "step": steps[1]}
        difference = compare_with_batch(program, last) or difference
    for step in steps:  # from here on, buffers keep what loss writes
        with probe_program():
            probed: ShardRequest = {**shards[0], "step": step}
            program.network.note_dropped(functools.partial(program.call_network, probed))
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
    if checked.needs_plain:
        notes.append(
            f"{find_function(file, function)}: the usual conversion gives this program other "
            "gradients than plain autograd, so the job converts those of plain autograd; the "
            "result is right, and a step takes longer"
        )
    if rounded:
        notes.append(f"{find_function(file, function)}: {explain_rounding(rounded)}")
    is_mean_of_sum = difference and difference.is_mean and not program.functions.has_trainer()
    differing = difference.tensors if difference and not is_mean_of_sum else []
    # A trainer averages whole batches too.
    has_batches = program.functions.has_trainer() and not program.functions.owner.batches.is_cut()
    if difference and differing and program.shards > 1 and not has_batches:
        at, text = explain_difference(program, difference)
        notes.append(f"{find_function(file, at)}: {text}")
    # encode is compared with one batch, and joint_loss is not.
    is_open = difference is None or bool(differing) != program.is_joint
    is_open |= program.functions.has_arrays()  # its loss need not fit its gradient
    if not any(result["count"] for result in checked.results):
        notes.append(
            f"{find_function(file, function)}: {function} returns the count 0 for the first "
            "shards; a step in which nothing counts has no loss, so check the masks and labels"
        )
    elif is_mean_of_sum or (is_open and is_mean(program, shards[0])):
        notes.append(
            f"{find_function(file, function)}: {function} seems to return the mean over the "
            "examples, which makes loss and gradient too small; want the sum, or (mean, 1)"
        )
    return notes


def list_probed_steps(program: Program) -> list[int]:
    """A function that gets the step may do more after a warm-up."""
    functions = program.functions
    follows_step = functions.follows_step(program.network.function)
    return [0, functions.steps - 1] if follows_step and functions.steps > 1 else [0]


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

    Unlike compare_with_batch, this works with random numbers, and for joint_loss.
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
