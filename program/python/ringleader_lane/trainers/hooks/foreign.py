"""Decides which objects of libraries belong to the state: those that a shard uses.

Others, such as a metric with a temporary file, may have values that differ in each process.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from typing import Any

from ...core.patching import replace_attributes
from ..attributes.owners import GENERATORS
from ..attributes.tracker import Key, Memory
from ..attributes.writes import is_number
from .host import Host


@contextlib.contextmanager
def watch_uses(owners: dict[str, Any]) -> Iterator[set[str]]:
    """Collects the names of the objects of which any attribute is read."""
    names, used = {id(value): name for name, value in owners.items()}, set[str]()

    def wrap(plain: Any) -> Any:
        def get_attribute(owner: Any, attribute: str) -> Any:
            if id(owner) in names and attribute != "__class__":
                used.add(names[id(owner)])
            return plain(owner, attribute)

        return get_attribute

    with contextlib.ExitStack() as block:
        for kind in {type(value) for value in owners.values()}:
            getter = wrap(kind.__getattribute__)
            block.enter_context(replace_attributes(kind, __getattribute__=getter))
        yield used


class ForeignChanges:
    def __init__(self, adapter: Host, memory: Memory) -> None:
        self.adapter, self.memory = adapter, memory
        self.dropped: set[Key] = set()
        self.probed: dict[str, int] = {}  # the epoch in which a shard has last not used an owner

    def drop_unused(self, step: int) -> list[Key]:
        """Takes changes from the pending ones. Returns those of numbers. step is the next one."""
        adapter, memory = self.adapter, self.memory
        if not (names := {key[0] for key in memory.pending} & memory.foreign):
            return []
        names -= {key[0] for key in memory.kept}
        owners = {n: x for n in names if type(x := memory.owners[n].value) not in GENERATORS}
        step = min(step, adapter.steps - 1)
        epoch, used = step // adapter.batches.steps_per_epoch, set[str]()
        if unknown := {n: x for n, x in owners.items() if self.probed.get(n) != epoch}:
            with watch_uses(unknown) as used:
                adapter.probe_step(step)
            self.probed |= dict.fromkeys(unknown, epoch)
        unused = {key for key in memory.pending if key[0] in owners.keys() - used}
        self.dropped |= unused
        memory.pending = memory.pending - unused | {k for k in self.dropped if k[0] in used}
        return sorted(key for key in unused if is_number(memory.read_value(key)))
