"""Hashes many tensors on a GPU with a few operators. Members compare these hashes.

A tensor's memory has rows of ROW words of 64 bits, and a tail of bytes. Its numbers are the bytes
of the tail, then the sum of each column, then the sum of each row. The hash is the sum of number i
times weigh(i), mod 2^64. That is linear, so each word has a weight of its own.
"""

from __future__ import annotations

import functools
from collections.abc import Sequence
from typing import Any, NamedTuple

import numpy
import torch

from ..core.memory import KEYS, ROW
from .bulk import CPU, transfer_tensors
from .fused import WARP, Fused

ROW_BYTES = 8 * ROW
GROUP = 1 << 14  # rows that are hashed at a time. They need twice their memory.


class Plan(NamedTuple):
    """What the hashes of tensors with certain sizes need on the device."""

    columns: torch.Tensor  # the weights of the columns, for each length of a tail
    kinds: torch.Tensor  # by row: its place in columns
    rows: torch.Tensor  # by row: its weight
    tails: torch.Tensor  # by byte of a tail: its weight
    ends: torch.Tensor  # of each tensor's tail, then of its rows, then of the total, in all terms
    owners: torch.Tensor  # by row: the number of its tensor


def weigh(first: int, count: int) -> Any:
    places = numpy.arange(first, first + count, dtype=numpy.uint64)
    return (KEYS[places % ROW] * (places // ROW * 2 + 1)).view(numpy.int64)


@functools.lru_cache(8)
def make_plan(sizes: tuple[tuple[int, int], ...], device: torch.device) -> Plan:
    """sizes has the rows of each tensor, and the bytes of its tail."""
    rows, tails = numpy.array(sizes).T
    lengths, kinds = numpy.unique(tails * (rows > 0), return_inverse=True)
    arrays = (
        numpy.stack([weigh(length, ROW) for length in lengths]),
        kinds.repeat(rows),
        numpy.concatenate([weigh(tail + ROW, count) for count, tail in sizes]),
        numpy.concatenate([weigh(0, tail) for tail in tails]),
        numpy.cumsum([0, *tails, *rows, rows.sum()]),
        numpy.arange(len(rows)).repeat(rows),
    )
    return Plan(*transfer_tensors([torch.from_numpy(a) for a in arrays], device))


def hash_on_device(memories: Sequence[torch.Tensor]) -> list[int]:
    """Returns the hash of each vector of uint8, as a signed number. It waits once."""
    return hash_with_total(memories, wants_total=False)[0]


def hash_with_total(
    memories: Sequence[torch.Tensor], wants_total: bool = True
) -> tuple[list[int], int]:
    """Also returns the sum of all words in rows, or 0 without wants_total.

    The weight of such a word is even, so the hashes miss a flip of its highest bits, such as the
    sign of a float. They cannot change, because workers of different versions compare them.
    """
    if not memories:
        return [], 0
    sizes = [
        divmod(len(m), ROW_BYTES) if m.storage_offset() % 8 == 0 else (0, len(m)) for m in memories
    ]
    plan = make_plan(tuple(sizes), memories[0].device)
    tails = [m[rows * ROW_BYTES :] for m, (rows, _) in zip(memories, sizes, strict=True)]
    terms = [plan.ends[:1], torch.cat(tails) * plan.tails]
    counts = [rows for rows, _ in sizes]
    # A subclass of Tensor may have no memory of its own, so only operators can read it.
    if Fused.kernels and all(type(m) is torch.Tensor for m in memories):
        addresses = numpy.array([m.data_ptr() for m in memories], numpy.int64)
        bases = addresses - numpy.cumsum([0, *counts[:-1]]) * ROW_BYTES  # outlives the wait below
        uploaded = torch.from_numpy(bases).to(plan.rows.device, non_blocking=True)
        count = sum(counts)
        outputs = plan.rows.new_empty(2, count).unbind()
        inputs = (uploaded, plan.owners, plan.columns, plan.kinds, plan.rows)
        Fused.kernels.launch("weigh_rows", count * WARP, *outputs, *inputs, count)
        terms += outputs
    else:
        terms += weigh_groups(group_rows(memories, counts), plan, wants_total)
    ends = plan.ends if wants_total else plan.ends[:-1]
    sums = numpy.diff(torch.cat(terms).cumsum(0).index_select(0, ends).to(CPU).numpy())
    hashes: list[int] = sums[: 2 * len(sizes)].reshape(2, -1).sum(0).tolist()
    return hashes, int(sums[-1]) if wants_total else 0


def weigh_groups(
    groups: list[list[torch.Tensor]], plan: Plan, wants_total: bool
) -> list[torch.Tensor]:
    """Returns the weighted sums of all rows, followed by their plain sums if those are wanted."""
    terms = []
    totals = []
    at = 0
    for group in groups:
        words = group[0] if len(group) == 1 else torch.cat(group)
        places = slice(at, at + len(words))
        at = places.stop
        weights = plan.columns.index_select(0, plan.kinds[places]).add_(plan.rows[places, None])
        terms.append(weights.mul_(words).sum(1))
        if wants_total:
            totals.append(words.sum(1))
    return terms + totals


def group_rows(memories: Sequence[torch.Tensor], counts: list[int]) -> list[list[torch.Tensor]]:
    """Cuts the rows of all tensors into groups of at most GROUP rows."""
    groups: list[list[torch.Tensor]] = []
    room = 0
    for memory, count in zip(memories, counts, strict=True):
        rows = memory[: count * ROW_BYTES].view(torch.int64).view(-1, ROW) if count else memory[:0]
        while len(rows):
            if not room:
                groups.append([])
                room = GROUP
            groups[-1].append(rows[:room])
            rows, room = rows[room:], max(0, room - len(rows))
    return groups
