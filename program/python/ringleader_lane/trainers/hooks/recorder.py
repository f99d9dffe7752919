"""Records what a shard does to the state of hooks, and undoes it."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator, Mapping

from ...core.errors import Refused
from ..attributes.metrics import lend_metrics, list_updates
from ..attributes.owners import HOOKS
from ..attributes.placeholders import name_hook
from ..attributes.writes import record_writes
from .effects import read_rates, write_rates
from .records import ShardReport
from .state import HookState
from .stateless import Stateless


class ShardRecorder:
    def __init__(self, state: HookState, stateless: Stateless) -> None:
        self.state, self.adapter, self.tracker = state, state.adapter, state.tracker
        self.stateless = stateless
        self.last_report: object = None  # of the last shard, as JSON; None: the update needs none
        self.has_scheduled = False  # refuse_scheduling has given its note
        self.has_figures = False  # the last shard has logged a number that may be of its machine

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

    def inspect_logs(self, logged: Mapping[str, object]) -> None:
        """A tensor follows from the batch, and a plain number may not."""
        has_number = any(isinstance(value, (int, float)) for value in logged.values())
        self.has_figures = has_number and not any(map(self.adapter.is_monitored, logged))

    def refuse_scheduling(self) -> None:
        """A job that was not derived from its trainer only gets a note: version 0.6 trains it."""
        text = (
            "trainer steps a scheduler in a training step, and a job cannot, since each shard "
            "would; want that in a hook at the end of the batch"
        )
        if self.adapter.plan["nproc"]:
            raise Refused(text, "trainer")
        if not self.has_scheduled:
            self.has_scheduled = True
            self.adapter.functions.tell_note(text)
