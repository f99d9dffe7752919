"""Compares the two ways on which a gradient reaches the sum.

The plain way hands over the floats that autograd leaves in .grad. The usual way adds integers to a
fixed-point accumulator, and takes shortcuts. The worker compares them in later steps: see ways.go.
"""

from __future__ import annotations

import ctypes
import math
import os
import struct
from typing import Any, NamedTuple, cast

import numpy

from ..core.channel import map_memory
from ..core.fingerprint import checksum
from ..core.memory import hash_memory
from ..core.messages import ShardAnswer, ShardRequest, ShardsRequest
from ..data.batches import Batch
from ..runtime.program import Program
from ..step.words import BLOCK, HEADER, MAX_EXPONENT, NO_ELEMENT
from .shards import Shards

FRACTION = 30  # bits of an integer: all that exact32 has, whatever the job's reduction
CHUNK = 1 << 16  # elements that stay in a core's cache while they are rounded


class Rounded(NamedTuple):
    """A shard on the plain way."""

    exponents: Any  # by block
    hashes: list[int]  # of the integers, by chunk
    rest: int  # checksum of the answer, the rows of tables and the running statistics


def round_gradient(program: Program, answer: ShardAnswer) -> Rounded | None:
    """Rounds the gradient that the program has just handed over. None: no sum would take it."""
    if not math.isfinite(struct.unpack("<d", struct.pack("<Q", answer["loss"]))[0]):
        return None
    floats, statistics = program.network.gradient.floats, Shards(program).read_statistics()
    exponents, hashes = [], []
    room = numpy.empty(CHUNK, numpy.float32)
    for at in range(0, len(floats), CHUNK):
        size = min(CHUNK, len(floats) - at)
        room[:size], room[size:] = floats[at : at + size], 0
        room[: max(0, len(statistics) // 4 - at)] = 0  # they travel beside the integers
        blocks = room[: size + -size % BLOCK].reshape(-1, BLOCK)
        largest = (blocks.view(numpy.int32) & 0x7FFFFFFF).max(1)  # NaN has the largest bits
        exponent = numpy.maximum((largest >> 23) - 125, -MAX_EXPONENT)
        if exponent.max() > MAX_EXPONENT:
            return None
        blocks *= numpy.ldexp(numpy.float32(1), FRACTION - exponent)[:, None]
        integers = numpy.rint(blocks, out=blocks).astype(numpy.int32)
        hashes.append(hash_memory(integers.reshape(-1)[:size].view(numpy.uint8)))
        exponents.append(exponent.astype(numpy.int8))
    fields = {key: value for key, value in answer.items() if key != "attached"}
    rest = checksum([fields, answer.get("attached", [b""])[0], statistics])
    return Rounded(numpy.concatenate(exponents), hashes, rest)


def matches_usual_way(
    program: Program, shard: ShardRequest, batch: Batch, plain: Rounded
) -> bool | None:
    """Computes a shard as a step does. None: a step would fall back to the plain way too."""
    size, blocks = len(program.network.gradient.floats), len(plain.exponents)
    words = create_file(4 * size)
    progress = create_file(8 * (HEADER + 1) + 2 * blocks)  # see pyproc/progress.go
    os.pwrite(progress, plain.exponents.tobytes(), 8 * (HEADER + 1))
    request: ShardsRequest = {
        "shards": [{**shard, "clear": False}],
        "words": {
            "bytes": 4,
            "fraction": FRACTION,
            "limit": 0,
            "bucket": blocks * BLOCK,
            "empty": True,
            "stays": False,
        },
        "batches": [],
        "early": False,
        "attached": shard.get("attached", []),
    }
    try:
        if program.is_joint:  # a step keeps the graph of encode, and comes back to it
            program.encode({**shard, "keep": True})
        else:
            program.graphs[shard["seed"]] = batch
        answer = Shards(program).add_to_words(request, os.dup(words), os.dup(progress))
        integers = memoryview(map_memory(os.dup(words), writable=False))
    except Exception as error:
        print(f"the usual conversion has failed in the preflight: {error!r}")
        return False  # if the program is to blame, the plain way fails too
    finally:
        program.graphs.clear()
        os.close(words)
        os.close(progress)
    if "one_by_one" in answer:
        return None
    fields = cast("dict[str, Any]", program.drop_logs(answer["shards"][0]))
    rows, statistics, outgrown, _ = answer["attached"]
    if (fields.pop("nan"), fields.pop("overflow")) != (NO_ELEMENT, NO_ELEMENT) or outgrown:
        return False
    chunks = (integers[at : at + 4 * CHUNK] for at in range(0, 4 * size, 4 * CHUNK))
    is_same = list(map(hash_memory, chunks)) == plain.hashes
    return is_same and checksum([fields, rows, statistics]) == plain.rest


def create_file(size: int) -> int:
    """Returns a file of zeros in memory."""
    file: int = ctypes.CDLL(None).memfd_create(b"preflight", 1)  # MFD_CLOEXEC
    os.ftruncate(file, size)
    return file
