"""Records what a shard does to the state of hooks, and undoes it."""

from __future__ import annotations

import contextlib
import json
from collections.abc import Iterator, Mapping

from ...core.errors import Refused
from ...core.objections import add_objection
from ...torch.private import tree_leaves
from ..attributes.metrics import lend_metrics, list_updates
from ..attributes.owners import HOOKS
from ..attributes.placeholders import name_hook
from ..attributes.values import CLOCK
from ..attributes.writes import record_writes
from .effects import read_rates, write_rates
from .records import ShardReport, read_writes
from .state import HookState
from .stateless import Stateless


class ShardRecorder:
    def __init__(self, state: HookState, stateless: Stateless) -> None:
        self.state, self.adapter, self.tracker = state, state.adapter, state.tracker
        self.stateless = stateless
        self.last_report: object = None  # of the last shard, as JSON; None: the update needs none
        self.has_scheduled = False  # refuse_scheduling has given its note
        self.has_figures = False  # the last shard has logged a number that may be of its machine
        self.timed: list[str] = []  # the places in which shards of this process have kept a time

    @contextlib.contextmanager
    def watch_shard(self, examples: int) -> Iterator[ShardReport]:
        adapter, metrics = self.adapter, self.tracker.list_metrics()
        report: ShardReport = {"shard": adapter.functions.shard, "examples": examples}
        rates = read_rates(adapter.parts)
        wished = adapter.wishes_stop()
        self.state.has_computed = True
        with contextlib.ExitStack() as block:
            block.enter_context(lend_metrics(metrics))
            if self.state.is_full:
                reads = block.enter_context(self.tracker.watch_reads())
                report["writes"] = block.enter_context(record_writes(self.tracker, reads))
            else:
                block.callback(self.stateless.note_counters, self.tracker.read_scalars(HOOKS))
            self.state.report = report
            block.callback(setattr, self.state, "report", None)
            with name_hook("a training step"):
                yield report
            report["metrics"] = list_updates(metrics)
        for write in read_writes(report):
            self.note_times(write.key.describe(), write.value)
        if (now := read_rates(adapter.parts)) != rates:
            if now["schedulers"] == rates["schedulers"]:
                report["rates"] = now
            else:
                self.refuse_scheduling()
            write_rates(adapter.parts, rates)
        if adapter.wishes_stop() != wished:
            report["stop"] = True
            adapter.wish_stop(wished)
        is_needed = report.keys() & {"writes", "full", "rates", "stop"}
        self.last_report = self.state.encode(report, self.state.make_codec()) if is_needed else None

    def read_report(self) -> ShardReport:
        """Returns the last shard's report as an update gets it."""
        report: ShardReport | None = self.state.make_codec().decode(self.last_report)
        return report or {}

    def note_times(self, place: str, sent: object) -> None:
        """Warns if a simplified value, or its JSON, has the marker of a time."""
        texts = [leaf for leaf in tree_leaves(sent) if type(leaf) is str]
        has_time = any(text == CLOCK or json.dumps(CLOCK) in text for text in texts)
        if has_time and place not in self.timed:
            self.timed.append(place)
            self.adapter.functions.tell_note(explain_time(place))

    def inspect_logs(self, logged: Mapping[str, object]) -> None:
        """A tensor follows from the batch, and a plain number may not."""
        has_number = any(isinstance(value, (int, float)) for value in logged.values())
        self.has_figures = has_number and not any(map(self.adapter.is_monitored, logged))

    def refuse_scheduling(self) -> None:
        """A job that was not derived from its trainer may waive this."""
        reason = (
            "trainer steps a scheduler in a training step, and a job cannot, since each shard would"
        )
        remedy = "want that in a hook at the end of the batch"
        if self.adapter.plan["nproc"]:
            raise Refused(f"{reason}; {remedy}", "trainer")
        add_objection("scheduler-step", "trainer", reason, remedy)
        if not self.has_scheduled:  # the preflight misses a call that first comes in a later step
            self.has_scheduled = True
            self.adapter.functions.tell_note(f"{reason}; {remedy}")


def explain_time(place: str) -> str:
    return (
        f"trainer keeps a time in {place} during a training step, and hooks get 1 in its place, "
        "since no result may depend on the machine; to see the time, log it in the step"
    )
