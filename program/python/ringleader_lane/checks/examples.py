"""Computes each example of a shard alone, and the shard without each, for `runs explain`."""

from __future__ import annotations

import contextlib
import math
import operator
from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING, Any, cast

import numpy

from ..core.errors import ExampleError, NotFinite
from ..core.functions import read_number
from ..core.messages import ShardRequest
from ..core.metrics import float_bits
from ..core.replaymessages import ExaminedExample, ExamineExamplesRequest, Omissions
from ..data.batches import Batch
from ..data.dataset import Examples, IndexedData, pick_examples
from ..runtime.program import Program

if TYPE_CHECKING:
    import torch

    from ..torch.model import TorchModel

MAX_TEXT = 200  # characters of an example's error or key
DRAWS = 5  # seeds with which the whole shard is computed, to measure the noise of its loss


def examine_examples(program: Program, request: ExamineExamplesRequest) -> list[ExaminedExample]:
    try:
        results, examples = read_examples(program, request)
    except Exception:
        if not isinstance(program.data, IndexedData):
            raise
        return find_unreadable(program, request)
    compute = encode_alone if program.is_joint else compute_alone
    with use_eval_mode(program, has_running_statistics):  # one example has no batch statistics
        for place, result in enumerate(results):
            try:
                result.update(compute(program, request, examples, place))
            except Exception as error:  # the program may need larger batches
                result["error"] = describe_failure(error)
    return results


def describe_failure(error: BaseException) -> str:
    cause = error.cause if isinstance(error, ExampleError) else error
    return f"{type(cause).__name__}: {cause}"[:MAX_TEXT]


def read_examples(
    program: Program, request: ShardRequest
) -> tuple[list[ExaminedExample], Examples]:
    """Reads the shard as the step does, so that random augmentations are the same."""
    program.network.begin_shard(request)
    program.begin_call(request["step"], request["seed"] ^ 1)
    examples = program.data.read_shard(request)
    program.data.keep_shards(())
    if examples.list_rows:
        return [{"part": part, "index": row} for part, row in examples.list_rows()], examples
    keys, examples = follow_sampler(program, request["indices"], examples)
    return [describe_key(key) for key in keys], examples


def find_unreadable(program: Program, request: ShardRequest) -> list[ExaminedExample]:
    """Lists the examples of a shard that cannot be read, with the error of each."""
    results: list[ExaminedExample] = []
    for index in request["indices"]:
        alone = request.copy()
        alone.update({"indices": [index], "load": False})
        try:
            results += read_examples(program, alone)[0]
        except Exception as error:
            keys = follow_sampler(program, [index], Examples([], str, None))[0]
            results += [{**describe_key(key), "error": describe_failure(error)} for key in keys]
    return results


def omit_examples(program: Program, request: ShardRequest) -> Omissions:
    """Turns dropout off, whose masks would change with each example that is left out."""
    names, examples = read_examples(program, request)
    places = list(range(len(names)))

    def compute_mean(kept: list[int], seed: int) -> int:
        partial = request.copy()
        partial.update({"indices": request["indices"][: len(kept)], "load": False, "seed": seed})
        program.network.begin_shard(partial)
        try:
            program.begin_call(request["step"], seed ^ 1)
            batch = program.collate(pick_examples(examples.values, kept))
            loss = program.call_batch(partial, batch)[0]
            total = read_number(loss.total, "the loss", program.network.function)
            count = len(kept) if loss.divisor is None else program.check_count(loss)
            return float_bits(total / count)
        except Exception:  # the program may need full batches
            return float_bits(math.nan)
        finally:
            program.network.abandon_shard()

    seed = request["seed"]
    with use_eval_mode(program, is_dropout):
        return {
            "whole": [compute_mean(places, seed ^ (draw << 8)) for draw in range(DRAWS)],
            "without": [compute_mean(places[:i] + places[i + 1 :], seed) for i in places],
        }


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


def encode_alone(
    program: Program, request: ExamineExamplesRequest, examples: Examples, place: int
) -> ExaminedExample:
    """Looks for values that would spoil a joint loss. A constant infinity may be a mask."""
    from ..torch.bulk import CPU
    from ..torch.encoded import join_encoded

    batch = program.collate(pick_examples(examples.values, [place]))
    try:
        graph = program.call_batch(request, batch)[1]
    finally:
        program.network.abandon_shard()
    for path, values in join_encoded([bytearray(graph.packed)], CPU).parts[0].items():
        if values.isnan().any() or (values.requires_grad and values.isinf().any()):
            return {"error": f"encode returns NaN or infinity in {path}"}
    return {}


def has_running_statistics(layer: torch.nn.Module) -> bool:
    return bool(getattr(layer, "track_running_stats", False))


def is_dropout(layer: torch.nn.Module) -> bool:
    return type(layer).__module__ == "torch.nn.modules.dropout"


@contextlib.contextmanager
def use_eval_mode(program: Program, selects: Callable[[torch.nn.Module], bool]) -> Iterator[None]:
    layers = []
    if not program.functions.has_arrays():
        modules = cast("TorchModel", program.network).network.modules()
        layers = [m for m in modules if m.training and selects(m)]
    for layer in layers:
        layer.training = False
    try:
        yield
    finally:
        for layer in layers:
            layer.training = True
