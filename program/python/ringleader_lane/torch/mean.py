"""Computes the totals, the mean and the norm of a summed gradient on a GPU.

Each operator is exact or correctly rounded, so the results equal those of the Go package exact.
"""

from __future__ import annotations

import hashlib
from collections.abc import Sequence
from typing import Any

import numpy
import torch

from ..core.offloadmessages import MeanRequest, Offloaded
from ..step.words import BLOCK
from .bulk import CPU
from .devicesum import CHUNK

ROW = 1 << 14  # floats in a row of hash_vectors
NORM_BLOCK, NORM_LANES = 4096, 256  # see exact.SquaredNorm


def make_padded(size: int, device: torch.device) -> torch.Tensor:
    """Returns at least size zeros, as a vector that the functions of this file accept."""
    return torch.zeros(size + -size % ROW, dtype=torch.float32, device=device)


def hash_vectors(vectors: Sequence[torch.Tensor]) -> int:
    """Computes offload.Hash of padded vectors. It waits once."""
    tables = [vector.view(torch.int64).view(-1, ROW // 2) for vector in vectors]
    sums = torch.cat([table.sum(axis) for table in tables for axis in (1, 0)])
    return int.from_bytes(hashlib.sha256(sums.to(CPU).numpy().tobytes()).digest()[:8], "little")


def upload_numbers(memory: Any, dtype: str, device: torch.device) -> torch.Tensor:
    """CUDA has read pageable memory when the call returns, so the caller need not keep it."""
    return torch.from_numpy(numpy.frombuffer(memory, dtype)).to(device, non_blocking=True)


def take_mean(request: MeanRequest, words: torch.Tensor, padded: torch.Tensor) -> Offloaded:
    """Writes the mean of words, which has a row for each block, to a padded vector."""
    device, (exponents, carried, carried_means) = words.device, request["attached"]
    by_byte = numpy.arange(256).astype(numpy.int8).astype(int) - request["fraction"]
    table = upload_numbers(numpy.ldexp(1.0, by_byte) / request["count"], "float64", device)
    scales = table.index_select(0, upload_numbers(exponents, "uint8", device).int())[:, None]
    means, totals = padded[: words.numel()].view(-1, BLOCK), []
    bucket = request["bucket"] // BLOCK
    chunk = max(CHUNK // bucket, 1) * bucket
    for part, scale, mean in zip(*(t.split(chunk) for t in (words, scales, means)), strict=True):
        torch.mul(part, scale, out=mean)  # multiplies in float64, and rounds that to float32
        if whole := len(part) // bucket * bucket:
            totals.append(part[:whole].view(-1, bucket * BLOCK).sum(1, dtype=torch.int64))
        if whole < len(part):
            totals.append(part[whole:].view(1, -1).sum(1, dtype=torch.int64))
    if carried:
        values = upload_numbers(carried_means, "float32", device).view(-1, BLOCK)
        means.index_copy_(0, upload_numbers(carried, "int64", device), values)
    squares = sum_squares(padded)[: -(-words.numel() // NORM_BLOCK)]
    report = torch.cat([*totals, squares.view(torch.int64)]).to(CPU).numpy()
    parts = [part.tobytes() for part in numpy.split(report, [-len(squares)])]
    return {"attached": parts, "hash": hash_vectors([padded]) if request["with_hash"] else 0}


def sum_squares(padded: torch.Tensor) -> torch.Tensor:
    """Returns the squared norm of each NORM_BLOCK elements, added in the host's order."""
    blocks = padded.view(-1, NORM_BLOCK // NORM_LANES, NORM_LANES)
    lanes = padded.new_zeros(len(blocks), NORM_LANES, dtype=torch.float64)
    for row in blocks.unbind(1):
        lanes.addcmul_(row, row)  # a square is exact in float64, so fusing changes nothing
    while lanes.shape[1] > 1:
        lanes = torch.add(*lanes.chunk(2, 1))
    return lanes.view(-1)
