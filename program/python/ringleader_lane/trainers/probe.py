"""Finds hooks that see other values in a job than in the trainer's own loop."""

from __future__ import annotations

import json

from ..checks.onebatch import list_differing
from ..checks.trial import Trials, probe_program
from ..runtime.errors import list_some
from ..runtime.messages import ShardRequest
from ..runtime.program import Program
from .adapter import Adapter
from .memory import HOOKS, LAYER, hide_value, is_metric
from .placeholders import Unavailable

# Powers of 2 change no rounding. The trainer's own scale lies between them, or a limit that only a
# later step reaches does.
LOW_SCALE, HIGH_SCALE = 2.0**-17, 2.0**10


def probe_scaling(program: Program, shard: ShardRequest) -> list[str]:
    """Names a backward pass that is not linear: a job's is of the loss's sum, and not of its mean."""
    trials, objections = Trials(program, shard, sketches=True), program.functions.owner.objections
    tensors: list[str] = []
    with probe_program():
        trials.scale = LOW_SCALE
        low = trials.compute([shard["indices"]])
        trials.scale = HIGH_SCALE
        tensors = list_differing(low, trials.compute([shard["indices"]]), HIGH_SCALE / LOW_SCALE)
    said = len(objections.notes)
    if tensors:
        objections.add_difference(
            "register_hook",
            f"the backward pass clips, normalizes or shifts the gradient of {list_some(tensors)}; "
            "want that in a hook before the optimizer's step",
            "the backward pass sees the gradient of the sum over a shard, and not of the mean",
        )
    objections.refuse()
    return list(objections.notes[said:])


def probe_hooks(program: Program, shard: ShardRequest) -> list[str]:
    """Returns notes. It makes an update, so discard the process afterwards."""
    adapter: Adapter = program.functions.owner
    hooks, memory, step = adapter.hooks, adapter.hooks.memory, adapter.batches.steps_per_epoch - 1
    if not adapter.may_differ:
        return []
    with probe_program():
        answer = program.add_gradient({**shard, "step": step}, program.load_batch(shard))
        left = [
            key for key in memory.scan(HOOKS, LAYER) if not is_metric(memory.owners[key[0]].value)
        ]
        if not left:
            return []
        hooks.reports = [json.loads(answer["extra"]).get("trainer")]
        hooks.hidden = {key: memory.read_value(key) for key in left}
        for key in left:
            memory.write_value(key, hide_value(key))
        try:
            with program.network.move_strays(trains=True):  # type: ignore[union-attr]
                program.functions.call("update", adapter.network, adapter.parts)
        except Unavailable as error:
            return [str(error)]
    return []
