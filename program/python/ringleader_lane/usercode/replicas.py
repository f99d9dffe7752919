"""Computes the collectives of torch.distributed for processes that all have the same values.

Code that has learned the number of processes calls collectives without asking for a group, and a
job has none. A hook and a validation see the values of the whole job, as each process of such a
group would. So a mean over the processes is right, but a sum or a gather counts each example once
for each process. A training step has only its shard's values, and checks/gathering.py measures
whether that changes the gradient.
"""

from __future__ import annotations

import inspect
from collections.abc import Callable, Mapping
from typing import Any

import torch

from .ownership import SourceLine

Given = Mapping[str, Any]  # the arguments of a call, by the names that PyTorch gives them


def reduce_tensor(size: int, given: Given) -> None:
    """The mean, the minimum and the maximum of equal values are that value."""
    tensor, operations = given["tensor"].detach(), torch.distributed.ReduceOp
    if given["op"] == operations.SUM and tensor.dtype != torch.bool:
        tensor.mul_(size)
    elif given["op"] == operations.PRODUCT:
        tensor.pow_(size)
    elif given["op"] == operations.BXOR and size % 2 == 0:
        tensor.zero_()


def copy_to_all(outputs: list[torch.Tensor], own: torch.Tensor) -> None:
    for output in outputs:
        output.detach().copy_(own.detach())


def gather_into_tensor(size: int, given: Given) -> None:
    output = given["output_tensor"]
    copy_to_all([output], torch.stack([given["input_tensor"]] * size).reshape(output.shape))


def fill_list(outputs: list[object], own: object) -> None:
    outputs[:] = [own] * len(outputs)


STAND_INS: dict[str, Callable[[int, Given], object]] = {
    "all_reduce": reduce_tensor,
    "reduce": reduce_tensor,
    "all_gather": lambda _, given: copy_to_all(given["tensor_list"], given["tensor"]),
    "gather": lambda _, given: copy_to_all(given["gather_list"], given["tensor"]),
    "all_gather_into_tensor": gather_into_tensor,
    "all_gather_object": lambda _, given: fill_list(given["object_list"], given["obj"]),
    "gather_object": lambda _, given: fill_list(given["object_gather_list"], given["obj"]),
    "broadcast": lambda *_: None,
    "broadcast_object_list": lambda *_: None,
}


def judge_call(
    name: str, call: inspect.BoundArguments, line: SourceLine, size: int
) -> tuple[str, str, str] | None:
    """Returns the name, reason and remedy of the objection to a call outside of a training step."""
    operations = torch.distributed.ReduceOp
    guard = "guard that line with torch.distributed.is_initialized()"
    if "gather" in name:
        reason = f"gathers in {line.describe()}, where each process has all examples"
        return "gathered-copies", f"trainer {reason}, so it gets each one {size} times", guard
    counting = operations.SUM, operations.PRODUCT, operations.BXOR
    if "reduce" in name and any(call.arguments.get("op", operations.SUM) == op for op in counting):
        return (
            "summed-total",
            f"trainer sums over its processes in {line.describe()}, where each has all examples, "
            f"so the total is {size} times too large",
            f"{guard}, or use ReduceOp.AVG, sync_dist or torchmetrics. If you divide the sum by "
            "the number of processes or by another such sum, it is right",
        )
    return None


def call_alone(
    name: str, signature: inspect.Signature, size: int, *arguments: object, **keywords: object
) -> object:
    """Takes the place of a function of STAND_INS, as the first of size processes."""
    call = signature.bind(*arguments, **keywords)
    call.apply_defaults()
    STAND_INS[name](size, call.arguments)
    if not call.arguments.get("async_op"):
        return None
    done: Any = torch.futures.Future()
    done.set_result(None)
    return done  # like a Work, it has wait
