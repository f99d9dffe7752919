"""Compares what a job makes of two shards with the gradient of their examples as one batch.

No batch here is larger than a shard, which may be all that fits into memory.
"""

from __future__ import annotations

import math
import sys
from typing import Any, NamedTuple

import numpy

from ..core.errors import list_some
from ..core.messages import ShardRequest
from ..core.objections import add_objection
from ..core.probing import probe_program
from ..runtime.program import Program
from .trial import Trial, Trials

MAX_EXAMPLES = 4  # of each of the two shards
TOLERANCE, COARSE_TOLERANCE = 1e-3, 5e-2  # of a tensor's norm
FLOOR = 1e-3  # of the whole gradient's norm: a smaller tensor may have nothing but rounding errors
MAX_CONSTANT = 100  # elements that may stay the same by chance when the count doubles


class Difference(NamedTuple):
    tensors: list[str]  # none: the shards give the gradient of one batch
    is_mean: bool = False  # the loss does not grow with the batch, and its count does
    is_mutual: bool = False  # only other examples make a difference, and not the same ones again


def measure(x: Any) -> float:
    return float(numpy.linalg.norm(x))


def list_differing(a: Trial, b: Trial, scale: float) -> list[str]:
    """Returns the tensors in which a, times a scale, is not b."""
    tolerance = COARSE_TOLERANCE if a.is_coarse else TOLERANCE
    norms = {name: measure(x) for name, x in b.gradients.items()}
    floor = FLOOR * math.hypot(*norms.values())
    if not math.isfinite(floor):
        raise ArithmeticError("the gradient is not finite")
    return [
        name
        for name in {**a.gradients, **b.gradients}
        if measure(scale * a.gradients.get(name, 0) - b.gradients.get(name, 0))
        > tolerance * max(norms.get(name, 0), floor)
    ]


def list_constant(first: Trial, second: Trial, batch: Trial) -> list[str]:
    """Finds a small penalty, which is all that the unused rows of a table get."""

    def count_equal(name: str, x: Any) -> int:
        others = second.samples.get(name), batch.samples.get(name)
        return int(numpy.count_nonzero((x == others[0]) & (x == others[1]) & (x != 0)))

    return [name for name, x in first.samples.items() if count_equal(name, x) > MAX_CONSTANT]


def add_trials(a: Trial, b: Trial) -> Trial:
    sums = {n: a.gradients.get(n, 0) + b.gradients.get(n, 0) for n in a.gradients | b.gradients}
    return a._replace(gradients=sums, divisor=a.divisor + b.divisor)


def compare_pieces(trials: Trials, first: list[int], second: list[int]) -> Difference | None:
    is_joint = trials.program.is_joint
    a = trials.compute([first], [second]) if is_joint else trials.compute([first])
    if a.is_random or not a.divisor:
        return None
    batch = trials.compute([first, second])
    if batch.is_random or not any(x.any() for x in batch.gradients.values()):
        return None
    if is_joint:
        return Difference(list_differing(a, batch, batch.divisor / a.divisor))
    b = trials.compute([second])
    shards = add_trials(a, b)
    tensors = list_differing(shards, batch, batch.divisor / shards.divisor)
    if not tensors:
        return Difference(list_constant(a, b, batch) if batch.divisor > a.divisor else [])
    twice = trials.compute([first, first])
    if not list_differing(a, twice, twice.divisor / a.divisor):
        return Difference(tensors, is_mutual=True)
    return Difference(tensors, is_mean=not list_differing(a, twice, 1))


def follows_order(trials: Trials, first: list[int], second: list[int]) -> bool:
    """Finds noise from a generator of the program's own, which goes with the place in a batch."""
    batch, swapped = trials.compute([first, second]), trials.compute([second, first])
    return bool(list_differing(swapped, batch, 1))


def compare_with_batch(program: Program, shard: ShardRequest) -> Difference | None:
    """Returns None if that cannot be told, as for a loss with random numbers of its own."""
    indices, trials = shard["indices"], Trials(program, shard, sketches=True)
    # JAX has compiled for the size of the whole shard, and would compile again for each other one.
    is_compiled = trials.has_arrays and "jax" in sys.modules
    n = min(len(indices) // 2, len(indices) if is_compiled else MAX_EXAMPLES)
    first, second = indices[:n], indices[n : 2 * n]
    if not n:
        return None
    with probe_program(), trials.expose_faults():
        found = compare_pieces(trials, first, second)
        if not found or not found.tensors:
            return found
        # One rounding at the kink of a ReLU may make a difference, but not with other examples too.
        rest = indices[2 * n : 4 * n] if len(indices) >= 4 * n else []
        again = compare_pieces(trials, rest[:n] or second, rest[n:] or first)
        if again and not follows_order(trials, first, second):
            tensors = [name for name in found.tensors if name in again.tensors]
            return Difference(tensors, found.is_mean and again.is_mean, found.is_mutual)
    return None


def object_to_split(tensors: list[str]) -> None:
    """Is for a job whose shards are smaller than the batches of its trainer."""
    add_objection(
        "split-batch",
        "trainer",
        f"trainer has a loss that gives {list_some(tensors)} another gradient for two shards than "
        "for their examples as one batch, and the job splits each batch into shards",
        "give the job the trainer's batches with job init --from-trainer, or use a mean in which "
        "all examples count alike",
    )


def explain_difference(program: Program, difference: Difference) -> tuple[str, str]:
    """Returns a function, and a note about it."""
    tensors = difference.tensors
    if program.is_joint:
        return "encode", (
            f"encode gives {list_some(tensors)} another gradient for two shards than for their examples "
            "as one batch; shards are joined along the first dimension, so want the examples there, "
            "each view as a tensor of its own, and labels and statistics of the batch made in joint_loss"
        )
    function = program.network.function
    cause = (
        f"a penalty beside the sum counts once for each of the {program.shards} shards: unless you have "
        "divided it by them, multiply it by the count, or move it to the optimizer"
    )
    if difference.is_mutual:
        cause = "want a sum of one term for each example, and no weighted mean"
    return function, (
        f"{function} gives {list_some(tensors)} another gradient for two shards than for their examples "
        f"as one batch; {cause}; a term that compares examples sees only its shard, as with "
        "DistributedDataParallel, and all of them in joint_loss"
    )
