"""Tells in which epoch a step is. See FirstEpoch in job/firstepoch.go."""

from __future__ import annotations

from typing import NamedTuple, TypedDict


class FirstEpoch(TypedDict, total=False):
    step: int  # at which a fork has begun a new epoch; 0: the job has trained all epochs itself
    after: int  # the epochs that are complete at that step


class Epochs(NamedTuple):
    steps: int = 0  # of an epoch; 0: a stream has no epochs
    first: int = 0  # the step at which the first of the job's own epochs begins
    after: int = 0  # the epochs before it

    def find_epoch(self, step: int) -> int:
        """The epochs before a fork share its source's steps evenly, for a replay of schedules."""
        if step < self.first:
            return step * self.after // self.first
        return self.after + (step - self.first) // self.steps

    def find_index(self, step: int) -> int:
        """Returns the number of a step in its epoch."""
        own = step if step < self.first else step - self.first
        return own % self.steps if self.steps else own


def read_epochs(steps: int, first: FirstEpoch | None) -> Epochs:
    return Epochs(steps, first.get("step", 0), first.get("after", 0)) if first else Epochs(steps)
