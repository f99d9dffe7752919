"""Finds a loss that is a mean over its examples. A job would divide it by their number again.

compare_with_batch finds most of them by their gradient. This file is for the others: a loss with
random numbers, a softmax over the batch, and joint_loss.
"""

from __future__ import annotations

import math
import statistics
from typing import Any, cast

from ..core.messages import ShardRequest
from ..core.probing import probe_program
from ..runtime.program import Program
from .trial import Trials

TOLERANCE = 1e-5  # of a loss, for the order of its additions
SEEDS = 16  # over which the spread of a random loss is measured
COPIES = 8  # of its examples
# Of the spread. The copies leave 0.35 of that of a mean, and at least 2.8 times that of a sum.
MAX_SPREAD = 0.6


class Pieces:
    """Computes the loss of some pieces of a shard: of its examples, or of a joint loss's shards."""

    def __init__(self, program: Program, shard: ShardRequest) -> None:
        self.program, self.shard = program, shard
        self.key = "attached" if shard["joint"] else "indices"
        self.all: list[Any] = (
            [part for part in shard["attached"] if part] if shard["joint"] else shard["indices"]
        )
        self.half = self.all[: len(self.all) // 2]

    def compute(self, pieces: list[Any], reseed: int = 0) -> float:
        changed = {self.key: pieces, "seed": self.shard["seed"] ^ reseed}
        return float(self.program.compute_loss(cast(ShardRequest, {**self.shard, **changed})).total)


def seems_mean(program: Program, shard: ShardRequest) -> bool:
    """Tells whether the losses of two halves of a shard add up to twice that of the whole.

    A softmax over the batch falls with the batch's size, so its halves add up to less. Its mean
    shows in a half that comes twice, which would at least double a sum.
    """
    pieces = Pieces(program, shard)
    if not pieces.half:
        return False
    with probe_program():
        whole = program.compute_loss(shard)
        if whole.divisor is None:
            total = float(whole.total)
            first = pieces.compute(pieces.half)
            ratio = (first + pieces.compute(pieces.all[len(pieces.half) :])) / total
            if 1.15 < ratio <= 1.6:
                return pieces.compute(2 * pieces.half) / first < 1.7
            if ratio <= 1.15 and len(pieces.all) < 8:  # two halves of 2 have log 4, like the whole
                is_steady = pieces.compute(pieces.all, reseed=4) == total
                return is_steady and 1 < pieces.compute(2 * pieces.all) / total < 1.7
            return 1.6 < ratio < 2.4
    return False


def proves_mean(program: Program, shard: ShardRequest) -> bool:
    """Confirms seems_mean, which a sum with a large penalty passes too.

    The test is how the loss responds to copies of the same examples, and a penalty does not.
    """
    pieces = Pieces(program, shard)
    with probe_program(), Trials(program, shard).expose_faults():
        once = pieces.compute(pieces.half)
        if once != pieces.compute(pieces.half, reseed=4):
            return averages_noise(pieces)
        margin = TOLERANCE * abs(once)
        growth = pieces.compute(2 * pieces.half) - once
        other = pieces.compute(pieces.all[-len(pieces.half) :])
        # A softmax over the batch has twice as many candidates.
        is_unchanged = min(abs(growth), abs(growth - math.log(2))) <= margin
        return is_unchanged and abs(other - once) > 10 * margin
    return False


def averages_noise(pieces: Pieces) -> bool:
    """Tells whether copies of some examples make a random loss vary less from seed to seed."""
    some = pieces.all[: max(1, len(pieces.all) // COPIES)]

    def measure_spread(batch: list[Any]) -> float:
        return statistics.stdev(pieces.compute(batch, reseed=4 * n) for n in range(SEEDS))

    copies = min(COPIES, len(pieces.all))  # a larger batch may not fit into memory
    return measure_spread(copies * some) < MAX_SPREAD * measure_spread(some)
