"""How the batches of a trainer lie in the steps and shards of its job."""

from __future__ import annotations

import math
from collections.abc import Callable
from typing import Any

import torch
from torch.utils import data

from ..runtime.functions import Functions
from ..runtime.messages import Plan
from ..runtime.seeds import keep_generators, seed_libraries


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


class EpochData:
    """A data set that learns the epoch, or that has the order of a sampler in each epoch."""

    def __init__(self, dataset: Any, functions: Functions) -> None:
        self.dataset, self.functions = dataset, functions
        self.set_epoch: Callable[[int], None] = lambda _: None
        self.sampler: Any = None  # None: the job has the order
        self.length = len(dataset)
        self.order: tuple[int, list[int]] = -1, []  # an epoch, and its indices

    def __len__(self) -> int:
        return self.length

    def __getitem__(self, index: int) -> Any:
        return self.__getitems__([index])[0]

    def __getitems__(self, indices: list[int]) -> list[Any]:
        epoch = self.functions.step // max(self.functions.steps_per_epoch, 1)
        self.set_epoch(epoch)
        if self.sampler is not None:
            if self.order[0] != epoch:
                self.order = epoch, self.draw_order(epoch)
            indices = [self.order[1][i] for i in indices]
        if getattr(self.dataset, "__getitems__", None):
            return list(self.dataset.__getitems__(indices))
        return [self.dataset[i] for i in indices]

    def draw_order(self, epoch: int) -> list[int]:
        """The order follows from the job's seed and the epoch, in any process."""
        seed = self.functions.job_seed ^ (epoch + 1) << 8
        if isinstance(generator := getattr(self.sampler, "generator", None), torch.Generator):
            generator.manual_seed(seed)
        if hasattr(self.sampler, "set_epoch"):
            self.sampler.set_epoch(epoch)
        with keep_generators():
            seed_libraries(seed)
            return list(self.sampler)[: self.length]


def name_order(loader: Any) -> str:
    """Returns what.program.shuffle for a loader, or "" if only its sampler has its order."""
    sampler = getattr(loader.batch_sampler, "sampler", None)
    if type(sampler) is data.SequentialSampler:
        return "none"
    is_random = type(sampler) is data.RandomSampler and not sampler.replacement
    return "all" if is_random and len(sampler or ()) == len(loader.dataset) else ""
