"""Gives an update what its shards have recorded, and keeps what its hooks change."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator

from ...core.objections import add_objection
from ...torch.moving import leave_mode
from ..attributes.metrics import merge_metric
from ..attributes.tracker import AttributeKey
from ..attributes.writes import apply_write
from .checks import UpdateChecks
from .effects import describe_structure, write_rates
from .records import ShardReport, read_writes
from .state import HookState
from .stateless import Stateless


class UpdateMerger:
    def __init__(self, state: HookState, stateless: Stateless, checks: UpdateChecks) -> None:
        self.state, self.adapter, self.tracker = state, state.adapter, state.tracker
        self.stateless, self.checks = stateless, checks
        self.reports: list[object] | None = None  # for the coming update, as JSON
        self.written: set[AttributeKey] = set()  # by the shards of the present update
        self.step_reads: set[AttributeKey] | None = None  # see EarlyChanges

    @contextlib.contextmanager
    def watch_update(self, step: int) -> Iterator[list[list[ShardReport]]]:
        """Yields the reports of each round."""
        batches = self.adapter.batches
        rounds: list[list[ShardReport]] = [[] for _ in range(batches.count_rounds(step))]
        with leave_mode():
            for report in self.begin_update():
                rounds[batches.find_round(step, report["shard"])].append(report)
        yield rounds
        with leave_mode():
            self.end_update(step + 1)

    def begin_update(self) -> list[ShardReport]:
        state = self.state
        reports = [state.make_codec().decode(tree) for tree in self.reports or () if tree]
        self.reports, state.figures, state.structure = None, {}, {}
        state.scored = {}
        self.written = {write.key for report in reports for write in read_writes(report)}
        if not state.is_full:
            self.stateless.begin_update(reports)  # it may make the state full
        if state.is_full:
            if state.has_computed:
                self.tracker.scan()  # what shards have left are caches
            state.structure = describe_structure(self.adapter)
        state.has_computed = False
        self.checks.begin_audit()
        return reports

    def end_update(self, step: int) -> None:
        """step is the next one."""
        if self.state.is_full:
            self.state.check_structure()
            self.tracker.collect_changes()
            self.checks.check_changes(step)
            self.tracker.keep_changes()
        epochs, rest = divmod(step, self.adapter.batches.steps_per_epoch)
        is_last = step == self.adapter.steps or self.state.stopped
        if is_last or (not rest and epochs.bit_count() == 1):
            self.checks.audit_changes()

    def merge_round(self, reports: list[ShardReport]) -> None:
        """Does to this process what the shards of a round have done to theirs."""
        adapter, metrics = self.adapter, self.tracker.list_metrics()
        for place, report in enumerate(reports):
            for write in read_writes(report):
                is_stale = write.kind in ("add", "replace") and adapter.plan["shards"] > 1
                if is_stale and write.key not in self.state.tallies:
                    self.state.add_note(explain_stale(write.key))
                if place == 0 or write.kind == "extend":
                    apply_write(self.tracker, write)
            for name, states in report["metrics"].items():
                if not merge_metric(metrics[name], states):
                    self.report_unmerged(name, report)
            for name in report.get("computed", ()):
                self.state.add_note(
                    f"trainer computes {name} in a training step, and gets that of the shard"
                )
            if "rates" in report and place == 0:
                write_rates(adapter.parts, {**report["rates"], "schedulers": []})
            if report.get("stop"):
                adapter.wish_stop(True)

    def report_unmerged(self, name: str, report: ShardReport) -> None:
        """Objects only if Lightning will compute the metric. The value of each batch is right."""
        reason = f"trainer has the metric {name}, whose shards cannot be merged"
        calls = report.get("logs")
        if isinstance(calls, list) and any(
            f"model.{call.get('metric')}" == name and call["options"].get("on_epoch")
            for call in calls
        ):
            add_objection(
                f"metric:{name}",
                "trainer",
                f"{reason}, so the value that it logs for an epoch would lack all training batches",
                "log it without on_epoch, or log the number that it returns for each batch",
            )
        else:
            self.state.add_note(reason)


def explain_stale(key: AttributeKey) -> str:
    return (
        f"trainer reads and changes {key.describe()} in a training step; all shards of a step begin "
        "with the same value, and so no accumulated batch sees the change by the one before it"
    )
