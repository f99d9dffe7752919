"""Decides which objects of libraries belong to the state: those that a shard uses.

Others, such as a metric with a temporary file, may have values that differ in each process.
"""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterator
from typing import Any

from ...core.patching import replace_attributes
from ..attributes.owners import GENERATORS
from ..attributes.tracker import AttributeKey, Tracker
from ..attributes.writes import is_number
from .host import Host


@contextlib.contextmanager
def watch_uses(owners: dict[str, object]) -> Iterator[set[str]]:
    """Collects the names of the objects of which any attribute is read."""
    names, used = {id(value): name for name, value in owners.items()}, set[str]()

    def wrap(plain: Callable[..., object]) -> object:
        def get_attribute(owner: object, attribute: str) -> Any:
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
    def __init__(self, adapter: Host, tracker: Tracker) -> None:
        self.adapter, self.tracker = adapter, tracker
        self.dropped: set[AttributeKey] = set()
        self.probed: dict[str, int] = {}  # the epoch in which a shard has last not used an owner

    def drop_unused(self, step: int) -> list[AttributeKey]:
        """Takes changes from the pending ones. Returns those of numbers. step is the next one."""
        adapter, tracker = self.adapter, self.tracker
        if not (names := {key.owner for key in tracker.pending} & tracker.foreign):
            return []
        names -= {key.owner for key in tracker.kept}
        owners = {n: x for n in names if type(x := tracker.owners[n].value) not in GENERATORS}
        step = min(step, adapter.steps - 1)
        epoch, used = step // adapter.batches.steps_per_epoch, set[str]()
        if unknown := {n: x for n, x in owners.items() if self.probed.get(n) != epoch}:
            with watch_uses(unknown) as used:
                adapter.probe_step(step)
            self.probed |= dict.fromkeys(unknown, epoch)
        unused = {key for key in tracker.pending if key.owner in owners.keys() - used}
        self.dropped |= unused
        tracker.pending = tracker.pending - unused | {k for k in self.dropped if k.owner in used}
        return sorted(key for key in unused if is_number(tracker.read_value(key)))
