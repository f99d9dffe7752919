"""Decides from two dry runs what a fork's rates and schedulers keep of their source."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from ...core.messages import DryRun
from ...state.carryover import Fork, has_arrays, is_same
from ...state.trees import decode_tree
from ..settings import get_inline
from ..states import Group, Path
from .schedules import SCHEDULED, count_steps, leave_out_rates

FindOld = Callable[[Path], tuple[Any, Any]]  # returns the first and the last state in the source


def read_dry_run(run: DryRun) -> tuple[dict[Path, list[Group]], dict[Path, Any]]:
    """Returns the groups of each optimizer and the state of each scheduler; none after a failure."""
    groups, states = decode_tree(run["found"], get_inline) if "found" in run else ({}, {})
    return groups, states


class Observed:
    """What the new job's update does, with its own settings and with those of the source."""

    def __init__(self, fork: Fork) -> None:
        self.fork, (old, new) = fork, fork.dry_runs
        self.old_groups, self.old_states = read_dry_run(old)
        self.new_groups, self.new_states = read_dry_run(new)
        self.rate = new.get("rate")
        self.overwrites = decode_tree(old["overwrites"], get_inline) if "overwrites" in old else []
        # Whether what the old run does not explain was learned. If the code is the source's, nothing
        # else can have made it. Other code may have another schedule.
        may_learn = fork.is_same_program or new.get("learns", False)
        self.learns = fork.rate == "source" or (may_learn and fork.rate != "new")

    def has_other_counts(self, find_old: FindOld) -> bool:
        """Tells whether update, which may act on gradients, has stepped a scheduler otherwise."""
        if not self.fork.dry_runs[0].get("learns"):
            return False
        states = ((state, *find_old(path)) for path, state in self.old_states.items())
        return any(count_steps(old, first) != count_steps(now, first) for old, first, now in states)

    def is_scheduled(self, path: Path, find_old: FindOld) -> bool:
        """Tells whether a scheduler has set the source's rates anew, so that they hide no factor."""
        rates = [group.get("lr") for group in find_old(path)[1]["param_groups"]]
        states = (find_old(scheduler)[1] for scheduler, owner in self.overwrites if owner == path)
        return any(isinstance(s, dict) and is_same(s.get("_last_lr", rates), rates) for s in states)

    def find_old_groups(self, path: Path, find_old: FindOld) -> list[Group]:
        """Returns the groups that the source's settings give, for Fork.merge."""
        first, now = (state["param_groups"] for state in find_old(path))
        old, new = self.old_groups.get(path), self.new_groups[path]
        if old and not self.fork.is_same_program and self.is_scheduled(path, find_old):
            # The code of the source's schedule may have been another one.
            old = [{**a, "lr": b["lr"]} for a, b in zip(old, now, strict=False)]
        if old is not None and self.learns:
            return old
        if self.fork.rate == "source":  # with another kind of schedule, the rate goes on as it is
            return [{**g, "lr": new[min(i, len(new) - 1)].get("lr")} for i, g in enumerate(first)]
        explained = old and all(
            is_same(a.get("lr"), b.get("lr")) for a, b in zip(old, now, strict=False)
        )
        if not explained and not self.fork.rate:
            self.fork.notes.append(
                "the new program does not explain the rate of the source, so the fork has the rate of the "
                "new job alone; if the source has learned its rate, set what.program.fork_rate to source"
            )
        pairs = zip(first, old or new, strict=False)
        moved = {
            *SCHEDULED,
            *(key for a, b in pairs for key in b if not is_same(a.get(key), b[key])),
        }
        return [
            {**a, **{key: b[key] for key in moved if key in a and key in b}}
            for a, b in zip(first, now, strict=False)
        ]

    def carry_state(self, path: Path, now: Any) -> Any:
        """Returns the state of a scheduler."""
        old, new = self.old_states.get(path), self.new_states[path]
        if now is None or old is None or not self.learns:
            return new
        if not is_same(leave_out_rates(now), leave_out_rates(old)):
            return self.fork.merge(now, old, new)
        return now if is_same(old, new) and not has_arrays(new) else new
