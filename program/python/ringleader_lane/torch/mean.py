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
from .fused import THREADS, WARP, Fused, Kernels

ROW = 1 << 14  # floats in a row of hash_vectors
NORM_BLOCK, NORM_LANES = 4096, 256  # see exact.SquaredNorm
TILE_ROWS, TILE_COLUMNS = 32, 256  # the part of a table that one warp of sum_table takes


def make_padded(size: int, device: torch.device) -> torch.Tensor:
    """Returns at least size zeros, as a vector that the functions of this file accept."""
    return torch.zeros(size + -size % ROW, dtype=torch.float32, device=device)


def hash_vectors(vectors: Sequence[torch.Tensor]) -> int:
    """Computes offload.Hash of padded vectors. It waits once."""
    tables = [vector.view(torch.int64).view(-1, ROW // 2) for vector in vectors]
    sums = torch.cat([part for table in tables for part in sum_table(table)])
    return int.from_bytes(hashlib.sha256(sums.to(CPU).numpy().tobytes()).digest()[:8], "little")


def sum_table(table: torch.Tensor) -> Sequence[torch.Tensor]:
    """Returns the sums of the rows, and the sums of the columns."""
    if not Fused.kernels:
        return table.sum(1), table.sum(0)
    rows, columns = table.shape
    sums = table.new_zeros(rows + columns).tensor_split([rows])
    tiles = -(-rows // TILE_ROWS) * (columns // TILE_COLUMNS)
    Fused.kernels.launch("sum_table", tiles * WARP, *sums, table, rows)
    return sums


def upload_numbers(memory: Any, dtype: str, device: torch.device) -> torch.Tensor:
    """Starts a copy. The caller must keep the memory until it has waited for the GPU."""
    return torch.from_numpy(numpy.frombuffer(memory, dtype)).to(device, non_blocking=True)


def take_mean(request: MeanRequest, words: torch.Tensor, padded: torch.Tensor) -> Offloaded:
    """Writes the mean of words, which has a row for each block, to a padded vector."""
    device = words.device
    exponents = request["attached"][0]
    by_byte = numpy.arange(256).astype(numpy.int8).astype(int) - request["fraction"]
    table_on_host = numpy.ldexp(1.0, by_byte) / request["count"]  # outlives the wait below
    table = upload_numbers(table_on_host, "float64", device)
    scales = table.index_select(0, upload_numbers(exponents, "uint8", device).int())[:, None]
    if Fused.kernels:
        report = average_with_kernel(Fused.kernels, request, words, scales, padded)
    else:
        report = average_with_operators(request, words, scales, padded)
    arrays = numpy.split(report.to(CPU).numpy(), [-count_norm_blocks(words)])
    parts = [array.tobytes() for array in arrays]
    return {"attached": parts, "hash": hash_vectors([padded]) if request["with_hash"] else 0}


def count_norm_blocks(words: torch.Tensor) -> int:
    return -(-words.numel() // NORM_BLOCK)


def average_with_operators(
    request: MeanRequest, words: torch.Tensor, scales: torch.Tensor, padded: torch.Tensor
) -> torch.Tensor:
    """Writes the mean. Returns the buckets' totals, followed by the bits of sum_squares."""
    device = words.device
    _, carried, carried_means = request["attached"]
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
    squares = sum_squares(padded)[: count_norm_blocks(words)]
    return torch.cat([*totals, squares.view(torch.int64)])


def average_with_kernel(
    kernels: Kernels,
    request: MeanRequest,
    words: torch.Tensor,
    scales: torch.Tensor,
    padded: torch.Tensor,
) -> torch.Tensor:
    """Does the work of average_with_operators in one pass."""
    device = words.device
    _, carried, carried_means = request["attached"]
    rows = words.new_full([len(words)], -1)  # by block: its row in values, if it has carries
    values = padded[:0]
    if carried:
        blocks = upload_numbers(carried, "int64", device)
        rows.index_copy_(0, blocks, torch.arange(len(blocks), dtype=rows.dtype, device=device))
        values = upload_numbers(carried_means, "float32", device)
    bucket = request["bucket"] // BLOCK
    buckets = -(-len(words) // bucket)
    report = words.new_zeros(buckets + count_norm_blocks(words), dtype=torch.int64)
    totals, squares = report.tensor_split([buckets])
    tensors = (padded, words, scales, rows, values, totals, squares)
    kernels.launch("take_mean", len(squares) * THREADS, *tensors, len(words), bucket)
    return report


def sum_squares(padded: torch.Tensor) -> torch.Tensor:
    """Returns the squared norm of each NORM_BLOCK elements, added in the host's order."""
    blocks = padded.view(-1, NORM_BLOCK // NORM_LANES, NORM_LANES)
    lanes = padded.new_zeros(len(blocks), NORM_LANES, dtype=torch.float64)
    for row in blocks.unbind(1):
        lanes.addcmul_(row, row)  # a square is exact in float64, so fusing changes nothing
    while lanes.shape[1] > 1:
        lanes = torch.add(*lanes.chunk(2, 1))
    return lanes.view(-1)
