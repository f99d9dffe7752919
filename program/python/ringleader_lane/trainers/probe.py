"""Finds hooks that read what a training step leaves in its own process."""

from __future__ import annotations

import json

from ..checks.trial import probe_program
from ..runtime.messages import ShardRequest
from ..runtime.program import Program
from .adapter import Adapter
from .memory import HOOKS, LAYER, hide_value, is_metric
from .placeholders import Unavailable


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
