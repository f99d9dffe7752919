"""A job whose state has only model and optimizer. Its digests must stay as they are."""

from __future__ import annotations

import contextlib
import copy
from collections.abc import Callable, Iterator
from typing import Any

from ..attributes.metrics import is_computed, is_computed_empty, read_metric
from ..attributes.owners import HOOKS, LAYER
from ..attributes.tracker import AttributeKey, Tracker
from ..attributes.values import MISSING, SCALARS
from .effects import describe_structure, describe_training
from .records import ShardReport
from .state import KEEP_ALL, HookState

Values = dict[str, dict[str, Any]]  # the attributes of some owners


class Stateless:
    """Finds the first effect that needs a full state, and names the changes that are dropped."""

    def __init__(self, state: HookState) -> None:
        self.state, self.adapter, self.tracker = state, state.adapter, state.tracker
        self.first_library: dict[str, object] = {}  # each update begins with it
        self.counters: set[AttributeKey] = set()  # that note_counters has named

    def begin(self) -> None:
        self.first_library = copy.deepcopy(self.adapter.read_library(for_shards=False))

    def begin_update(self, reports: list[ShardReport]) -> None:
        self.adapter.write_library(copy.deepcopy(self.first_library))
        for report in reports:
            if report.keys() & {"full", "stop"}:
                self.state.become_full(report.get("full", ""))

    def note_counters(self, before: dict[AttributeKey, object]) -> None:
        """Names the numbers that a shard without a state has changed, and that stay in its process."""
        for key, value in self.tracker.read_scalars(HOOKS).items():
            if before.get(key) != value and key not in self.counters:
                self.counters.add(key)
                self.adapter.functions.tell_note(
                    f"trainer changes {key.describe()} in {' or '.join(self.adapter.shard_hooks)}, "
                    f"and no other shard, hook or validation sees that; {KEEP_ALL}"
                )

    @contextlib.contextmanager
    def notice_changes(self) -> Iterator[None]:
        """Makes the state full if a hook changes an attribute."""
        is_watched = not self.state.is_full
        if is_watched:
            self.tracker.scan()
        yield
        if is_watched:
            self.tracker.collect_changes()
            self.state.is_full = bool(self.tracker.pending)

    def watch_validation(
        self, step: int, validate: Callable[[], dict[str, float]]
    ) -> dict[str, float]:
        """Makes the state full if a validation leaves something that later code would notice."""
        adapter, tracker = self.adapter, self.tracker
        tracker.scan()
        owners = tracker.list_owners(HOOKS)
        values: Values = {
            name: read_metric(owner.value) if owner.is_metric else dict(owner.attributes)
            for name, owner in tracker.list_owners(HOOKS, LAYER).items()
        }
        before, self.state.structure = describe_training(adapter), describe_structure(adapter)
        with tracker.watch_reads() as reads:
            numbers = validate()
        self.state.check_structure()
        tracker.collect_changes()
        has_trained = describe_training(adapter) != before
        step_reads = self.drop_caches(min(step, adapter.steps - 1), values)
        computed = {n: m for n, m in tracker.list_metrics().items() if is_computed(m)}
        for name in (name for name, metric in computed.items() if is_computed_empty(metric)):
            self.state.become_full(name)
        reads |= step_reads if step < adapter.steps else set()
        is_noticed = (
            k in reads or k.owner in computed or k.owner not in owners for k in tracker.pending
        )
        if has_trained or any(is_noticed):
            self.state.become_full()
        if not self.state.is_full:
            self.undo_changes(values)
        return numbers

    def undo_changes(self, values: Values) -> None:
        """values are those before the validation."""
        tracker = self.tracker
        for key in sorted(tracker.pending):
            if type(tracker.read_value(key)) in SCALARS and not tracker.owners[key.owner].is_metric:
                self.state.add_note(
                    f"trainer sets {key.describe()} in a validation, and the job drops that, since "
                    f"the next step does not read it; {KEEP_ALL}"
                )
            tracker.write_value(key, values[key.owner].get(key.name, MISSING))
        tracker.pending = set()

    def drop_caches(self, step: int, values: Values) -> set[AttributeKey]:
        """Undoes the changes that a training step makes too, if they do not change its loss.

        values are those before the validation. Returns the attributes that the step reads.
        """
        adapter, tracker = self.adapter, self.tracker
        keys = [
            k
            for k in tracker.pending
            if k.owner in values and not tracker.owners[k.owner].is_metric
        ]
        if not keys or self.state.is_full or self.state.hidden:
            return set()
        old = {key: values[key.owner].get(key.name, MISSING) for key in keys}
        new = {key: tracker.read_value(key) for key in keys}
        reads, loss = adapter.probe_step(step)
        rewritten = tracker.scan()
        write_values(tracker, old)
        is_same = adapter.probe_step(step)[1] == loss
        caches = (rewritten | tracker.scan()) & old.keys() if is_same else set()
        write_values(tracker, {key: (old if key in caches else new)[key] for key in keys})
        tracker.pending -= caches
        return reads


def write_values(tracker: Tracker, values: dict[AttributeKey, object]) -> None:
    for key, value in values.items():
        tracker.write_value(key, value)
    tracker.scan()
