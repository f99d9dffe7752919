"""Watches the validations of a job whose state has only model and optimizer."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Protocol

from ..attributes.owners import HOOKS, LAYER
from ..attributes.tracker import Key, Memory, name_key
from ..attributes.values import MISSING, SCALARS
from ..attributes.writes import read_metric
from .effects import describe_structure, describe_training
from .host import Host

KEEP_ALL = "what.program.nproc keeps all from the start"

Values = dict[str, dict[str, Any]]  # the attributes of some owners


class Watched(Protocol):
    """See HookState."""

    adapter: Host
    memory: Memory
    is_full: bool
    structure: Any
    hidden: dict[Key, Any]

    def become_full(self, reason: str = "") -> None: ...
    def check_structure(self) -> None: ...
    def add_note(self, text: str) -> None: ...


def watch_validation(
    state: Watched, step: int, validate: Callable[[], dict[str, Any]]
) -> dict[str, Any]:
    """Makes the state full if a validation leaves something that later code would notice."""
    adapter, memory = state.adapter, state.memory
    memory.scan()
    owners = memory.list_owners(HOOKS)
    values: Values = {
        name: read_metric(owner.value) if owner.is_metric else dict(owner.attributes)
        for name, owner in memory.list_owners(HOOKS, LAYER).items()
    }
    before, state.structure = describe_training(adapter), describe_structure(adapter)
    with memory.watch_reads() as reads:
        numbers = validate()
    state.check_structure()
    memory.collect_changes()
    has_trained = describe_training(adapter) != before
    step_reads = drop_caches(state, min(step, adapter.steps - 1), values)
    computed = {n: m for n, m in memory.list_metrics().items() if m._computed is not None}
    for name in (name for name, metric in computed.items() if not metric._update_count):
        state.become_full(name)
    reads |= step_reads if step < adapter.steps else set()
    is_noticed = (k in reads or k[0] in computed or k[0] not in owners for k in memory.pending)
    if has_trained or any(is_noticed):
        state.become_full()
    for key in () if state.is_full else sorted(memory.pending):
        if type(memory.read_value(key)) in SCALARS and not owners[key[0]].is_metric:
            state.add_note(
                f"trainer sets {name_key(key)} in a validation, and the job drops that, since "
                f"the next step does not read it; {KEEP_ALL}"
            )
        memory.write_value(key, values[key[0]].get(key[1], MISSING))
    if not state.is_full:
        memory.pending = set()
    return numbers


def drop_caches(state: Watched, step: int, values: Values) -> set[Key]:
    """Undoes the changes that a training step makes too, if they do not change its loss.

    values are those before the validation. Returns the attributes that the step reads.
    """
    adapter, memory = state.adapter, state.memory
    keys = [k for k in memory.pending if k[0] in values and not memory.owners[k[0]].is_metric]
    if not keys or state.is_full or state.hidden:
        return set()
    old = {key: values[key[0]].get(key[1], MISSING) for key in keys}
    new = {key: memory.read_value(key) for key in keys}
    reads, loss = adapter.probe_step(step)
    rewritten = memory.scan()
    write_values(memory, old)
    is_same = adapter.probe_step(step)[1] == loss
    caches = (rewritten | memory.scan()) & old.keys() if is_same else set()
    write_values(memory, {key: (old if key in caches else new)[key] for key in keys})
    memory.pending -= caches
    return reads


def write_values(memory: Memory, values: dict[Key, Any]) -> None:
    for key, value in values.items():
        memory.write_value(key, value)
    memory.scan()
