"""Computes the totals, the mean and the norm of a summed gradient on a GPU.

Each operator is exact or correctly rounded, so the results equal those of the Go package exact.
"""

from __future__ import annotations

import hashlib
from collections.abc import Sequence

import numpy
import torch

from ..core.offloadmessages import MeanRequest, Offloaded
from ..step.devicesum import FIXED_FRACTION, list_powers
from ..step.words import BLOCK
from .bulk import CPU, upload_numbers
from .devicesum import CHUNK
from .fused import THREADS, WARP, Fused, Kernels

ROW = 1 << 14  # floats in a row of hash_vectors
NORM_BLOCK, NORM_LANES = 4096, 256  # see exact.SquaredNorm
FEW_SQUARES = 2048  # take less time to send than another round of sum_pairs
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


def take_mean(
    request: MeanRequest, words: torch.Tensor, exponents: torch.Tensor, padded: torch.Tensor
) -> Offloaded:
    """Writes the mean of words to a padded vector. For each block, words has a row, and exponents
    has the byte of its exponent, unless the words have 64 bits.
    """
    table = 1 / list_powers(request["fraction"]) / request["count"]
    scales = upload_numbers(table, "float64", words.device).index_select(0, exponents)
    if Fused.kernels:
        report = average_with_kernel(Fused.kernels, request, words, scales, padded)
    else:
        report = average_with_operators(request, words, scales, padded)
    totals, squares = report.tensor_split([-count_norm_blocks(words)])
    report = torch.cat([totals, sum_pairs(squares.view(torch.float64)).view(torch.int64)])
    arrays = numpy.split(report.to(CPU).numpy(), [len(totals)])
    parts = [array.tobytes() for array in arrays]
    return {"attached": parts, "hash": hash_vectors([padded]) if request["with_hash"] else 0}


def sum_pairs(squares: torch.Tensor) -> torch.Tensor:
    """Does the first rounds of exact.SumPairs, so that a large model sends few numbers."""
    rounds = (len(squares) // FEW_SQUARES).bit_length()
    if missing := -len(squares) % (1 << rounds):
        squares = torch.cat([squares, squares.new_zeros(missing)])
    for _ in range(rounds):
        squares = squares[::2] + squares[1::2]
    return squares


def count_norm_blocks(words: torch.Tensor) -> int:
    return -(-words.numel() // NORM_BLOCK)


def average_with_operators(
    request: MeanRequest, words: torch.Tensor, scales: torch.Tensor, padded: torch.Tensor
) -> torch.Tensor:
    """Writes the mean. Returns the buckets' totals, followed by the bits of sum_squares."""
    device = words.device
    _, carried, carries = request["attached"]
    means, totals = padded[: words.numel()].view(-1, BLOCK), []
    bucket = request["bucket"] // BLOCK
    chunk = max(CHUNK // bucket, 1) * bucket
    for lo in range(0, len(words), chunk):
        part, mean = words[lo : lo + chunk], means[lo : lo + chunk]
        # Each computes in float64, and rounds that to float32.
        if words.dtype == torch.int64:  # PyTorch would multiply by a Python number's reciprocal
            count = scales.new_full([1], request["count"])
            torch.div(part.double().mul_(2.0**-FIXED_FRACTION), count, out=mean)
        else:
            torch.mul(part, scales[lo : lo + chunk, None], out=mean)
        if whole := len(part) // bucket * bucket:
            totals.append(part[:whole].view(-1, bucket * BLOCK).sum(1, dtype=torch.int64))
        if whole < len(part):
            totals.append(part[whole:].view(1, -1).sum(1, dtype=torch.int64))
    if carried:
        blocks = upload_numbers(carried, "int64", device)
        high = upload_numbers(carries, "int32", device).view(-1, BLOCK).long()
        joined = high * (1 << request["fraction"]) + words.index_select(0, blocks)
        means.index_copy_(0, blocks, (joined * scales.index_select(0, blocks)[:, None]).float())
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
    bucket = request["bucket"] // BLOCK
    buckets = -(-len(words) // bucket)
    report = words.new_zeros(buckets + count_norm_blocks(words), dtype=torch.int64)
    totals, squares = report.tensor_split([buckets])
    threads, common = len(squares) * THREADS, (padded, words, totals, squares, len(words), bucket)
    if words.dtype == torch.int64:
        kernels.launch("take_mean64", threads, *common, request["count"])
        return report
    _, carried, carries = request["attached"]
    rows = high = words.new_full([len(words)], -1)  # by block: its row in high, if it has carries
    if carried:
        blocks = upload_numbers(carried, "int64", words.device)
        rows.index_copy_(0, blocks, torch.arange(len(blocks), dtype=rows.dtype, device=rows.device))
        high = upload_numbers(carries, "int32", words.device)
    kernels.launch("take_mean32", threads, *common, scales, rows, high, 1 << request["fraction"])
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
