"""Computes each example of a shard alone, for `runs explain`."""

from __future__ import annotations

import contextlib
import operator
from collections.abc import Iterator
from typing import TYPE_CHECKING, Any, cast

import numpy

from ..core.errors import NotFinite
from ..core.functions import read_number
from ..core.metrics import float_bits
from ..core.replaymessages import ExaminedExample, ExamineExamplesRequest
from ..data.batches import Batch
from ..data.dataset import Examples, pick_examples
from ..runtime.program import Program

if TYPE_CHECKING:
    from ..torch.model import TorchModel

MAX_TEXT = 200  # characters of an example's error or key


def examine_examples(program: Program, request: ExamineExamplesRequest) -> list[ExaminedExample]:
    """Reads the shard as the step does, so that random augmentations are the same."""
    program.network.begin_shard(request)
    program.begin_call(request["step"], request["seed"] ^ 1)
    examples = program.data.read_shard(request)
    program.data.keep_shards(())
    results: list[ExaminedExample]
    if examples.list_rows:
        results = [{"part": part, "index": row} for part, row in examples.list_rows()]
    else:
        keys, examples = follow_sampler(program, request["indices"], examples)
        results = [describe_key(key) for key in keys]
    if program.is_joint:
        return results
    with use_running_statistics(program):
        for place, result in enumerate(results):
            try:
                result.update(compute_alone(program, request, examples, place))
            except Exception as error:  # the program may need larger batches
                result["error"] = f"{type(error).__name__}: {error}"[:MAX_TEXT]
    return results


def follow_sampler(
    program: Program, indices: list[int], examples: Examples
) -> tuple[list[Any], Examples]:
    """Returns the keys that the user's data set has just got, and one example for each key.

    If a trainer's sampler decides the order, the job's indices are only places in that order. With
    a batch sampler, each of them stands for a whole batch.
    """
    if not program.functions.has_trainer():
        return indices, examples
    from ..trainers.batchdata import BatchData
    from ..trainers.orders import EpochData

    data = program.functions.owner.data
    if not isinstance(data, EpochData) or data.sampler is None:
        return indices, examples
    keys: list[Any] = [data.order[1][i] for i in indices]
    if not isinstance(data, BatchData):
        return keys, examples
    singles = [[example] for batch in cast("list[Any]", examples.values) for example in batch]
    return [key for batch in keys for key in batch], examples._replace(values=singles)


def describe_key(key: Any) -> ExaminedExample:
    try:
        return {"index": operator.index(key)}
    except TypeError:  # a sampler may yield names or tuples
        return {"key": repr(key)[:MAX_TEXT]}


def compute_alone(
    program: Program, request: ExamineExamplesRequest, examples: Examples, place: int
) -> ExaminedExample:
    network = program.network
    alone = request.copy()
    alone.update({"indices": request["indices"][:1], "load": False, "clear": True})
    batch = program.collate(pick_examples(examples.values, [place]))
    if request["backward"]:
        try:
            answer = program.add_gradient(alone, Batch(batch, None))
        except NotFinite:  # in the rows of a sparse table
            return {"bad_gradient": True}
        is_finite = numpy.isfinite(network.gradient.floats).all()
        return {"loss": answer["loss"], "count": answer["count"], "bad_gradient": not is_finite}
    try:
        loss = program.call_batch(alone, batch)[0]
    finally:
        network.abandon_shard()
    return {
        "loss": float_bits(read_number(loss.total, "the loss", network.function)),
        "count": 1 if loss.divisor is None else program.check_count(loss),
    }


@contextlib.contextmanager
def use_running_statistics(program: Program) -> Iterator[None]:
    """Puts batch normalization in eval mode, since one example has no batch statistics."""
    layers = []
    if not program.functions.has_arrays():
        modules = cast("TorchModel", program.network).network.modules()
        layers = [m for m in modules if m.training and getattr(m, "track_running_stats", False)]
    for layer in layers:
        layer.training = False
    try:
        yield
    finally:
        for layer in layers:
            layer.training = True
