"""Finds gradients that exact32 or exact16 rounds to 0, because their neighbours are far larger.

A count of zeros alone would name tensors whose true gradient is 0, such as the bias of attention's
keys: they have only rounding errors. Those can keep their sign and add up over examples, as a
gradient does. But they change altogether with the last bits of the parameters, and a gradient
hardly changes.
"""

from __future__ import annotations

from typing import Any, cast

import numpy

from ..core.errors import list_some
from ..core.messages import ShardRequest
from ..core.objections import add_objection
from ..core.probing import probe_program
from ..runtime.program import Program
from ..step.words import BLOCK
from .trial import Trials

MIN_LOST = 8  # elements of a tensor
# Each flips some of the last 10 bits of the parameters. Rounding errors have few possible values,
# so one comparison would often find them equal.
JITTERS = (0x2B5, 0x1CE, 0x379)
TOLERANCE = 0.03  # of an element, between its gradients with and without a jitter
MAX_BLOCKS = 1 << 12  # of a tensor that are looked at

Lost = dict[str, tuple[Any, int]]  # the results of find_lost, by tensor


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
    # Most blocks lose nothing, and need no list of their places. The outer ones may be partial.
    inner = abs(vector[: len(vector) // BLOCK * BLOCK].reshape(-1, BLOCK)[blocks[1:-1]])
    safe = numpy.flatnonzero(inner.min(1) > find_half(inner, bits)[:, 0])
    places = numpy.delete(blocks, 1 + safe)[:, None] * BLOCK + numpy.arange(BLOCK)
    values = abs(vector.take(places, mode="clip"))
    counted = (values > 0) & (places >= start) & (places < start + size)
    lost = counted & (values <= find_half(values, bits))
    return places[lost] - start, int(counted.sum()) + BLOCK * len(safe)


def find_half(magnitudes: Any, bits: int) -> Any:
    """Returns half of the last kept bit, for each row."""
    return numpy.ldexp(1.0, numpy.frexp(magnitudes.max(1, keepdims=True))[1] - bits - 1)


def list_real(
    trials: Trials, lost: dict[str, Any], sizes: dict[str, int], needed: dict[str, int]
) -> list[str]:
    """Returns the tensors in which the needed number of lost places are no rounding errors."""

    def compute() -> dict[str, Any]:
        found = trials.compute([trials.shard["indices"]]).gradients
        dense = {name: x for name, x in found.items() if len(x) == sizes.get(name)}
        return {n: dense[n][at] if n in dense else numpy.zeros(len(at)) for n, at in lost.items()}

    plain = compute()
    real = {name: x != 0 for name, x in plain.items()}
    for bits in JITTERS:
        with trials.jitter(bits):
            jittered = compute()
        for name in real:
            real[name] &= abs(jittered[name] - plain[name]) <= TOLERANCE * abs(plain[name])
        real = {name: places for name, places in real.items() if places.sum() >= needed[name]}
        if not real:
            break
    return list(real)


def list_sizes(program: Program) -> dict[str, int]:
    gradient = cast(Any, program.network.gradient)
    if program.functions.has_arrays():
        return {name: size for name, (_, size) in gradient.ranges.items()}
    return {name: p.numel() for name, p in gradient.parameters.items()}


def survey_vector(program: Program, bits: int) -> Lost:
    """Is find_lost for each tensor in the program's vector, if a sum keeps so many bits."""
    vector, starts = program.network.gradient.floats, list_starts(program)
    return {n: find_lost(vector, starts[n], k, bits) for n, k in list_sizes(program).items() if k}


def list_rounded(program: Program, shard: ShardRequest, found: Lost, bits: int) -> list[str]:
    """Returns the tensors that lose most of their gradient in a sum that keeps so many bits.

    found is the survey of the shard's gradient. A joint loss must have its gradient in the vector.
    """
    sizes, trials = list_sizes(program), Trials(program, shard)
    with probe_program():
        if program.is_joint:  # the vector has only what joint_loss adds
            vector, starts = program.network.gradient.floats, list_starts(program)
            for name, x in trials.compute([shard["indices"]]).gradients.items():
                if len(x) == sizes.get(name):
                    vector[starts[name] :][: len(x)] = x
            found = survey_vector(program, bits)
        needed = {name: max(MIN_LOST, counted // 2 + 1) for name, (_, counted) in found.items()}
        lost = {n: places for n, (places, _) in found.items() if len(places) >= needed[n]}
        return list_real(trials, lost, sizes, needed) if lost else []
    return []


def measure_peak(program: Program, shard: ShardRequest) -> float:
    """Returns the largest magnitude in the gradient of a shard. It must fit into exact64."""
    with probe_program():
        gradients = Trials(program, shard).compute([shard["indices"]]).gradients.values()
        return max(float(max(x.max(), -x.min())) for x in gradients if len(x))
    return 0.0


def object_to_rounding(function: str, tensors: list[str]) -> None:
    add_objection(
        "rounded-gradient",
        function,
        f"the job's sum rounds most of the gradient of {list_some(tensors)} to 0, because "
        "neighbouring elements are far larger; Adam and Adagrad would scale it up, as they do a "
        "penalty on unused rows",
        "set what.reduction to exact64, and scale the loss down if its gradient then overflows",
    )
