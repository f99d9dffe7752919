"""How the batches of a trainer lie in the steps and shards of its job."""

from __future__ import annotations

import math

from ...core.messages import Plan


class Batches:
    """A step has up to `accumulated` rounds. In a round each of the trainer's processes has a batch."""

    def __init__(self, plan: Plan, size: int, accumulated: int, processes: int) -> None:
        self.plan, self.size, self.accumulated, self.processes = plan, size, accumulated, processes
        self.examples = 0  # that the trainer has in an epoch
        self.steps_per_epoch = 1  # of the job
        self.drops_last = False

    def is_cut(self) -> bool:
        """Tells whether a shard is anything but one batch."""
        shards = self.accumulated * self.processes
        return (self.plan["shards"], self.plan["batch"]) != (shards, shards * self.size)

    def count_own_rounds(self) -> int:
        """Returns the rounds in an epoch of the trainer."""
        rounds = self.examples / (self.size * self.processes)
        return math.floor(rounds) if self.drops_last else math.ceil(rounds)

    def count_own_steps(self) -> int:
        return math.ceil(self.count_own_rounds() / self.accumulated)

    def count_rounds(self, step: int) -> int:
        if self.count_own_steps() != self.steps_per_epoch:  # the job has waived the difference
            return self.accumulated
        return min(self.accumulated, self.count_own_rounds() - self.find_first(step))

    def count_epoch_rounds(self) -> int:
        last = self.steps_per_epoch - 1
        return self.find_first(last) + self.count_rounds(last)

    def count_steps_after(self, rounds: int) -> int:
        """Returns the steps that are complete after a number of the training's rounds."""
        epochs, rest = divmod(rounds, self.count_epoch_rounds())
        return epochs * self.steps_per_epoch + rest // self.accumulated

    def find_first(self, step: int) -> int:
        """Returns the number of a step's first round in its epoch."""
        return step % self.steps_per_epoch * self.accumulated

    def find_round(self, step: int, shard: int) -> int:
        """Returns the round of a shard in its step."""
        return min(shard * self.accumulated // self.plan["shards"], self.count_rounds(step) - 1)

    def has_trainers_sizes(self) -> bool:
        """Tells whether the last step of an epoch has the trainer's batches."""
        is_ordered = self.plan["shuffle"] == "none" or bool(self.plan["nproc"])
        return is_ordered and not self.is_cut() and self.count_own_steps() == self.steps_per_epoch

    def weigh_shard(self, step: int, shard: int, divisor: int) -> float:
        """Returns the factor that turns the job's mean over examples into the trainer's loss.

        That is the sum of the rounds' means, by a divisor. In a full step the factor is 1.
        """
        if not self.has_trainers_sizes():
            return 1.0
        full, rounds = self.size * self.processes, self.count_rounds(step)
        examples = min(self.examples - self.find_first(step) * full, rounds * full)
        own = min(full, examples - self.find_round(step, shard) * full)
        return examples / (own * divisor) if own > 0 else 1.0

    def is_even(self) -> bool:
        """Tells whether all steps are full."""
        step = self.size * self.processes * self.accumulated
        if self.drops_last:
            return self.count_own_rounds() % self.accumulated == 0
        return self.examples % step == 0
