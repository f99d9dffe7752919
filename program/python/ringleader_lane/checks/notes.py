"""The preflight's notes about a program, and its objections to one."""

from __future__ import annotations

import functools
import json
import os
import sys

from ..core.errors import find_function
from ..core.messages import InspectRequest, ShardRequest
from ..core.objections import add_objection
from ..core.patched import note_missing_names
from ..core.probing import probe_program
from ..core.versions import note_untested
from ..runtime.program import Program
from ..usercode.blame import describe_hidden
from ..usercode.withheld import VISIBLE
from .gradients import Checked
from .means import proves_mean, seems_mean
from .onebatch import Difference, compare_with_batch, explain_difference, object_to_split
from .rounding import list_rounded, measure_peak, object_to_rounding


def list_notes(
    program: Program,
    request: InspectRequest,
    shards: list[ShardRequest],
    checked: Checked,
) -> list[str]:
    """Returns notes, and adds objections. shards were checked, and may be a step's joint loss."""
    file, function = program.file, program.network.function
    bits = request["bits"]
    rounded = list_rounded(program, request["shards"][0], checked.lost, bits) if bits else []
    checked.peak = measure_peak(program, request["shards"][0]) if rounded else 0.0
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
    if not program.has_recipe:
        notes += check_unused_optimizer(program)
    if checked.needs_plain:
        notes.append(
            f"{find_function(file, function)}: the usual conversion gives this program other "
            "gradients than plain autograd, so the job converts those of plain autograd; the "
            "result is right, and a step takes longer"
        )
    if rounded:
        object_to_rounding(function, rounded)
    return notes + judge_loss(program, shards[0], checked, difference)


def judge_loss(
    program: Program, shard: ShardRequest, checked: Checked, difference: Difference | None
) -> list[str]:
    """Looks at whether the losses of the shards add up to that of one batch. Returns notes."""
    function, has_trainer = program.network.function, program.functions.has_trainer()
    notes = []
    is_mean_of_sum = difference and difference.is_mean and not has_trainer
    differing = difference.tensors if difference and not is_mean_of_sum else []
    if difference and differing and program.shards > 1:
        if not has_trainer:
            notes.append(explain_difference(program, difference))
        elif program.functions.owner.batches.is_cut():  # a trainer averages whole batches too
            object_to_split(differing)
    # encode is compared with one batch, and joint_loss is not.
    is_open = difference is None or bool(differing) != program.is_joint
    is_open |= program.functions.has_arrays()  # its loss need not fit its gradient
    if not any(result["count"] for result in checked.results):
        text = (
            f"{function} returns the count 0 for the first shards; a step in which nothing counts "
            "has no loss, so check the masks and labels"
        )
        notes.append((function, text))
    elif is_mean_of_sum:
        object_to_mean(function)
    elif is_open and seems_mean(program, shard):
        if not program.functions.has_arrays() and proves_mean(program, shard):
            object_to_mean(function)
        else:
            text = (
                f"{function} seems to return the mean over the examples, which makes loss and "
                "gradient too small; want the sum, or (mean, 1)"
            )
            notes.append((function, text))
    return [f"{find_function(program.file, at)}: {text}" for at, text in notes]


def object_to_mean(function: str) -> None:
    form = "(mean, gradients, 1)" if function == "gradient" else "(mean, 1)"
    add_objection(
        "mean-loss",
        function,
        f"{function} returns the mean over its examples, and the job divides by their number "
        "again, so it would train with a fraction of the gradient",
        f"return their sum, or {form}",
    )


def check_unused_optimizer(program: Program) -> list[str]:
    """Returns notes about functions that may be helpers, for a job with a built-in optimizer."""
    if program.functions.offers_optimizer():
        add_objection(
            "unused-optimizer",
            "optimizer",
            "the program has an optimizer, and the job would train with a built-in one instead",
            "set what.optimizer to {name: program}, or remove the function",
        )
        return []
    return [
        f"{find_function(program.file, name)}: the job does not call {name}; "
        "for the program's own update, set what.optimizer.name to program"
        for name in ("optimizer", "update")
        if program.functions.has(name)
    ]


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
