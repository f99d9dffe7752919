"""Finds gradients that exact32 or exact16 rounds to 0, because their neighbours are far larger.

A count of zeros alone would name tensors whose true gradient is 0, such as the bias of attention's
keys: they have only rounding errors. Those change their sign with the examples.
"""

from __future__ import annotations

from typing import Any, cast

import numpy

from ..runtime.errors import list_some
from ..runtime.messages import ShardRequest
from ..runtime.program import Program
from ..step.words import BLOCK
from .trial import Trials, probe_program

MIN_LOST = 8  # elements of a tensor
PIECES, MAX_EXAMPLES = 4, 4  # batches that must agree on a sign, and the examples of each
MAX_BLOCKS = 1 << 12  # of a tensor that are looked at


def list_starts(program: Program) -> dict[str, int]:
    """Returns where each dense parameter begins in the gradient."""
    gradient = cast(Any, program.network.gradient)
    if program.functions.has_arrays():
        return {name: at for name, (at, _) in gradient.ranges.items()}
    return {name: gradient.starts[name] for name in gradient.parameters}


def find_lost(vector: Any, start: int, size: int, bits: int) -> tuple[Any, int]:
    """Returns the places in a tensor that round to 0, and how many have a gradient."""
    first, end = start // BLOCK, -(-(start + size) // BLOCK)
    blocks = numpy.arange(first, end, -(-(end - first) // MAX_BLOCKS))
    places = blocks[:, None] * BLOCK + numpy.arange(BLOCK)
    values = abs(vector.take(places, mode="clip"))
    half = numpy.ldexp(1.0, numpy.frexp(values.max(1, keepdims=True))[1] - bits - 1)
    counted = (values > 0) & (places >= start) & (places < start + size)
    return places[counted & (values <= half)] - start, int(counted.sum())


def list_rounded(program: Program, shards: list[ShardRequest], bits: int) -> list[str]:
    """Returns the tensors that lose most of their gradient in a sum that keeps so many bits.

    The program's vector must have the gradient of the first shard.
    """
    network, starts = cast(Any, program.network), list_starts(program)
    vector, trials = network.gradient.floats, [Trials(program, shard) for shard in shards]
    if program.functions.has_arrays():
        sizes = {name: size for name, (_, size) in network.gradient.ranges.items()}
    else:
        sizes = {name: p.numel() for name, p in network.gradient.parameters.items()}
    with probe_program():
        if program.is_joint:  # the vector has only what joint_loss adds
            for name, x in trials[0].compute([shards[0]["indices"]]).gradients.items():
                if len(x) == sizes.get(name):
                    vector[starts[name] :][: len(x)] = x
        found = {n: find_lost(vector, starts[n], size, bits) for n, size in sizes.items() if size}
        needed = {name: max(MIN_LOST, counted // 2 + 1) for name, (_, counted) in found.items()}
        signs: dict[str, Any] = {n: 0 for n in found if len(found[n][0]) >= needed[n]}
        n = max(1, min(len(shards[0]["indices"]) // PIECES, MAX_EXAMPLES))
        pieces = [
            (t, t.shard["indices"][at : at + n])
            for t in trials
            for at in range(0, min(len(t.shard["indices"]), PIECES * n), n)
        ]
        for trial, indices in pieces[:PIECES] if signs else ():
            for name, x in trial.compute([indices]).gradients.items():
                if name in signs and len(x) == sizes[name]:
                    signs[name] += numpy.sign(x[found[name][0]])
        return [n for n, s in signs.items() if numpy.sum(abs(s) == PIECES) >= needed[n]]
    return []


def explain_rounding(tensors: list[str]) -> str:
    return (
        f"the job's sum rounds most of the gradient of {list_some(tensors)} to 0, because neighbouring "
        "elements are far larger; Adam and Adagrad would scale it up, as they do a penalty on "
        "unused rows; to keep it, set what.reduction to exact64"
    )
