"""The look at a program before it trains: what it is, and whether its results can repeat."""

from __future__ import annotations

import math
import mmap
import os
import sys

from .channel import Message, map_memory
from .errors import Refused, advise_step, refuse_global
from .fingerprint import checksum, checksum_globals, fingerprint
from .program import Program
from .seeds import seed_libraries

SAMPLED = 64  # examples in the fingerprint of a data set


def inspect_program(program: Program, shards: list[Message], first_values: int) -> Message:
    """Describes a program, and refuses one whose gradients depend on more than their arguments.

    Writes the first parameters to a file. The answer has a hash of what has to be equal on all
    workers, and of the first gradient: machines that compute other bits differ in it.
    """
    statistics = program.network.find_statistics(lambda: program.call_network(shards[0]))
    first = {**statistics, **program.first_values()}
    shapes = {name: list(value.shape) for name, value in first.items()}
    size = 4 * sum(math.prod(shape) for shape in shapes.values())
    os.ftruncate(first_values, size)
    parameters = map_memory(first_values, writable=True)
    at = 0
    for name in shapes:
        value = first.pop(name)  # a large network has no room for more copies
        parameters[at : at + value.nbytes] = value.ravel().view("uint8")
        at += value.nbytes
    sampled = []
    for i in range(0, len(program.data), max(1, len(program.data) // SAMPLED)):
        seed_libraries(i)
        sampled.append(fingerprint(program.data[i]))
    constants = {name: fingerprint(value) for name, value in program.network.constants().items()}
    parts = [
        program.data_digest,
        len(program.data),
        sampled,
        constants,
        fingerprint(memoryview(parameters)),
    ]
    gradient = check_gradients(program, shards, shapes, parameters)
    return {
        "tensors": [
            {"name": name, "shape": shape, "statistic": name in statistics}
            for name, shape in shapes.items()
        ],
        "fingerprint": fingerprint(parts),
        "versions": f"python {sys.version.split()[0]} {program.network.describe_versions()}",
        "gradient": gradient[:16],
        "evaluates": hasattr(program.module, "evaluate"),
        "embeds": hasattr(program.module, "users") and hasattr(program.module, "items"),
    }


def check_gradients(
    program: Program, shards: list[Message], shapes: dict[str, list[int]], parameters: mmap.mmap
) -> str:
    """Computes first gradients, the first one twice, and returns its hash."""
    network, function = program.network, program.network.function
    variables, constants = checksum_globals(program.module), checksum_constants(program)
    gradient = mmap.mmap(-1, len(parameters), flags=mmap.MAP_PRIVATE)
    network.bind(shapes, parameters, gradient)
    before = checksum(network.trained_values())
    found, first = [], ""
    for shard in [*shards, shards[0]]:
        result = [program.add_gradient({**shard, "clear": True}), memoryview(gradient)]
        found.append(checksum(result))
        first = first or fingerprint(result)
        for name, value in checksum_constants(program).items():
            if value != constants.get(name):
                raise Refused(
                    f"model has {name}, which changes while a gradient is computed, so the result "
                    "would depend on the order of the shards; want buffers that stay as they are, "
                    "except for the running statistics of BatchNorm and InstanceNorm; "
                    f"{advise_step(function)}",
                    "model",
                )
        if checksum(network.trained_values()) != before:
            raise Refused(f"{function} changes parameters; only the optimizer may do so", function)
    for name, value in checksum_globals(program.module).items():
        if value != variables.get(name):
            raise refuse_global(function, name)
    if found[0] != found[-1]:
        raise Refused(
            f"{function} gives another gradient when it is called again with the same examples; "
            "want a result that depends only on the arguments, and on the random numbers of torch, "
            f"numpy and random; {advise_step(function)}",
            function,
        )
    return first


def checksum_constants(program: Program) -> dict[str, int]:
    return {name: checksum(value) for name, value in program.network.constants().items()}
