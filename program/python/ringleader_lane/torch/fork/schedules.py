"""Brings the schedulers of a forked job to the step of its source.

PyTorch's schedulers multiply the present rate, so the state of the source's schedulers does not fit
other settings. Each new scheduler is stepped as often as the old one was.
"""

from __future__ import annotations

import copy
import warnings
from typing import Any, NamedTuple

from torch.optim import lr_scheduler

from ...core.signatures import read_signature
from ...state.carryover import Fork, is_same, refuse_fork
from ..states import Group

SCHEDULED = ("lr", "momentum", "betas")  # what PyTorch's schedulers write to a group
RATES = ("base_lrs", "_last_lr")  # in the state of a scheduler: they follow from the groups


class Scheduler(NamedTuple):
    """A scheduler of the new job, and the states of the source's one; None: it has no such."""

    live: Any
    first: Any
    now: Any

    @property
    def name(self) -> str:
        return type(self.live).__name__


class Schedule(NamedTuple):
    """The groups and the schedulers' states after some steps."""

    groups: list[Group]
    states: list[Any]


def takes_no_argument(scheduler: Any) -> bool:
    try:
        read_signature(scheduler.step).bind()
    except TypeError:
        return False
    return True


def is_of_torch(scheduler: Any) -> bool:
    inner = getattr(scheduler, "_schedulers", ())
    return type(scheduler).__module__ == lr_scheduler.__name__ and all(map(is_of_torch, inner))


def has_function(scheduler: Any) -> bool:
    """Tells whether a scheduler has a function of the program, which its state does not show."""
    inner = getattr(scheduler, "_schedulers", ())
    own = hasattr(scheduler, "lr_lambdas") or getattr(scheduler, "_scale_fn_custom", None)
    return bool(own) or any(map(has_function, inner))


def count_steps(now: Any, first: Any) -> int | None:
    """Returns how often a scheduler was stepped, or None if its state does not tell."""
    if not isinstance(now, dict) or not isinstance(first, dict):
        return None
    if "last_epoch" in now:
        return int(now["last_epoch"] - first["last_epoch"])
    if now.get("_schedulers"):
        return count_steps(now["_schedulers"][0], first["_schedulers"][0])
    counters = [key for key, value in now.items() if type(value) is type(first.get(key)) is int]
    counts = {now[key] - first[key] for key in counters} - {0}
    return counts.pop() if len(counts) == 1 and min(counts) > 0 else None


def is_schedule(state: Any) -> bool:
    """Tells the state of one of PyTorch's schedulers, unless it follows a metric."""
    return isinstance(state, dict) and "_last_lr" in state and "best" not in state


def list_keys(state: Any) -> Any:
    """Tells the classes of two schedulers apart by their states."""
    if not isinstance(state, dict):
        return None
    return list(state), [list_keys(inner) for inner in state.get("_schedulers", ())]


def leave_out_rates(state: Any) -> Any:
    if not isinstance(state, dict):
        return state
    return {key: value for key, value in state.items() if key not in RATES}


class Replay:
    """The schedulers of one optimizer whose step() takes no argument."""

    def __init__(self, optimizer: Any, schedulers: list[Scheduler], fork: Fork) -> None:
        self.optimizer, self.schedulers, self.fork = optimizer, schedulers, fork

    def read_schedule(self) -> Schedule:
        groups = [
            {k: v for k, v in g.items() if k != "params"} for g in self.optimizer.param_groups
        ]
        return copy.deepcopy(Schedule(groups, [s.live.state_dict() for s in self.schedulers]))

    def step_schedulers(self, counts: list[int]) -> Schedule:
        """Steps the schedulers together, or one after the other if update has called them so."""
        total = max(counts, default=0)
        if self.are_phases(counts):
            order = (i for i, n in enumerate(counts) for _ in range(n))
        else:
            order = (
                i
                for step in range(total)
                for i, n in enumerate(counts)
                if (step + 1) * n // total > step * n // total
            )
        with warnings.catch_warnings():
            warnings.simplefilter("ignore")  # about a step before that of the optimizer
            for i in order:
                try:
                    self.schedulers[i].live.step()
                except Exception as error:
                    cause = (
                        f"returns a {self.schedulers[i].name} that the fork cannot step "
                        f"{counts[i]} times: {type(error).__name__}: {' '.join(str(error).split())}"
                    )
                    raise refuse_fork("optimizer", cause, "a schedule that has the step") from error
        return self.read_schedule()

    def are_phases(self, counts: list[int]) -> bool:
        return len(set(counts)) > 1 and max(counts) < self.fork.step

    def replay_old(self, first: list[Group]) -> Schedule | None:
        """Returns what the source's settings give, or None if the new schedulers cannot have them."""
        fresh, groups = self.read_schedule(), list(self.optimizer.param_groups)
        counts = [count_steps(s.now, s.first) for s in self.schedulers]
        keys = [list_keys(s.first) for s in self.schedulers]
        if None in counts or keys != list(map(list_keys, fresh.states)):
            return None
        if any(has_function(s.live) for s in self.schedulers):
            return None
        self.optimizer.param_groups[:] = [{**g, "params": []} for g in first]
        for s in self.schedulers:
            s.live.load_state_dict(copy.deepcopy(s.first))
        old = self.step_schedulers([n or 0 for n in counts])
        self.optimizer.param_groups[:] = groups
        for s, state in zip(self.schedulers, fresh.states, strict=True):
            s.live.load_state_dict(state)
        for s, state in zip(self.schedulers, old.states, strict=True):
            if not is_of_torch(s.live) and not is_same(*map(leave_out_rates, (state, s.now))):
                cause = f"returns a {s.name} whose state does not follow from its number of steps"
                raise refuse_fork("optimizer", cause, "all its settings in its state_dict()")
        return old if all(is_of_torch(s.live) for s in self.schedulers) else None

    def replay_new(self, counts: list[int]) -> Schedule:
        if self.are_phases(counts):
            for s in self.schedulers[:-1]:
                if not is_same(*map(leave_out_rates, (s.first, s.live.state_dict()))):
                    cause = f"changes a {s.name} that update has stepped only for a while"
                    raise refuse_fork("optimizer", cause, "the phases in a SequentialLR")
        return self.step_schedulers(counts)

    def explain_groups(
        self, first: list[Group], now: list[Group], moved: set[str], may_move: bool
    ) -> list[Group]:
        """Returns old groups for a schedule that cannot be replayed: it has set what is there now.

        With may_move, a rate that has changed since the scheduler's last step is the exception.
        """
        groups = [
            {**a, **{key: b[key] for key in (*SCHEDULED, *moved) if key in a and key in b}}
            for a, b in zip(first, now, strict=False)
        ]
        states = (s.now for s in self.schedulers[-1:] if may_move and isinstance(s.now, dict))
        for group, rate in zip(groups, next(states, {}).get("_last_lr", ()), strict=False):
            group["lr"] = float(rate)
        return groups
