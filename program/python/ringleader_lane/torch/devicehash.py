"""Hashes many tensors on a GPU with a few operators. Members compare these hashes.

A tensor's memory has rows of ROW words of 64 bits, and a tail of bytes. Its numbers are the bytes
of the tail, then the sum of each column, then the sum of each row. The hash is the sum of number i
times weigh(i), mod 2^64. That is linear, so each word has a weight of its own.
"""

from __future__ import annotations

import functools
from collections.abc import Callable, Sequence
from typing import Any, NamedTuple

import numpy
import torch

from ..core.memory import KEYS, ROW
from .bulk import CPU, transfer_tensors, upload_numbers, view_bytes
from .fused import WARP, Fused, Kernels

ROW_BYTES = 8 * ROW
PLAIN = {torch.Tensor, torch.nn.Parameter}
GROUP = 1 << 14  # rows that are hashed at a time. They need twice their memory.


class Plan(NamedTuple):
    """What the hashes of tensors with certain sizes need on the device."""

    columns: torch.Tensor  # the weights of the columns, for each length of a tail
    kinds: torch.Tensor  # by row: its place in columns
    rows: torch.Tensor  # by row: its weight
    tails: torch.Tensor  # by byte of a tail: its weight
    ends: torch.Tensor  # of each tensor's tail, then of its rows, then of the total, in all terms
    owners: torch.Tensor  # by row: the number of its tensor
    tail_owners: torch.Tensor  # the same by byte of a tail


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
        numpy.arange(len(rows)).repeat(tails),
    )
    return Plan(*transfer_tensors([torch.from_numpy(a) for a in arrays], device))


def begin_hashes(
    tensors: Sequence[torch.Tensor], wants_total: bool = True
) -> Callable[[], tuple[list[int], int]]:
    """Launches the hashing of dense tensors. Only a call of the result waits for the GPU.

    That returns the hash of each tensor, as a signed number, and the sum of all words in rows, or 0
    without wants_total. The weight of such a word is even, so the hashes miss a flip of its highest
    bits, such as the sign of a float. They cannot change, because workers of different versions
    compare them.
    """
    if not tensors:
        return lambda: ([], 0)
    sizes = tuple(
        (0, t.nbytes) if t.storage_offset() * t.itemsize % 8 else divmod(t.nbytes, ROW_BYTES)
        for t in tensors
    )
    plan = make_plan(sizes, tensors[0].device)
    # A subclass of Tensor may have no memory of its own, so only operators can read it.
    if Fused.kernels and PLAIN.issuperset(map(type, tensors)):
        terms = weigh_with_kernels(Fused.kernels, tensors, sizes, plan)
    else:
        memories, counts = list(map(view_bytes, tensors)), [rows for rows, _ in sizes]
        tails = [m[rows * ROW_BYTES :] for m, rows in zip(memories, counts, strict=True)]
        in_rows = weigh_groups(group_rows(memories, counts), plan, wants_total)
        terms = torch.cat([plan.ends[:1], torch.cat(tails) * plan.tails, *in_rows])
    ends = terms.cumsum(0).index_select(0, plan.ends if wants_total else plan.ends[:-1])

    def read_hashes() -> tuple[list[int], int]:
        sums = numpy.diff(ends.to(CPU).numpy())
        hashes = sums[: 2 * len(sizes)].reshape(2, -1).sum(0).tolist()
        return hashes, int(sums[-1]) if wants_total else 0

    return read_hashes


def weigh_with_kernels(
    kernels: Kernels,
    tensors: Sequence[torch.Tensor],
    sizes: Sequence[tuple[int, int]],
    plan: Plan,
) -> torch.Tensor:
    """Returns any number, the terms of all tails and of all rows, and the rows' plain sums.

    The kernels get addresses, since a view of each tensor would take longer than they do.
    """
    rows, tails = numpy.array(sizes).T
    addresses = numpy.array([t.data_ptr() for t in tensors], numpy.int64)
    row_bases = addresses - (rows.cumsum() - rows) * ROW_BYTES
    tail_bases = addresses + rows * ROW_BYTES - (tails.cumsum() - tails)
    bases = upload_numbers(numpy.concatenate([row_bases, tail_bases]), "int64", plan.rows.device)
    count, length = len(plan.rows), len(plan.tails)
    terms = plan.rows.new_empty(1 + length + 2 * count)
    _, of_tails, of_rows, totals = terms.split([1, length, count, count])
    inputs = (bases, plan.owners, plan.columns, plan.kinds, plan.rows)
    kernels.launch("weigh_rows", count * WARP, of_rows, totals, *inputs, count)
    kernels.launch(
        "weigh_tails", length, of_tails, bases[len(rows) :], plan.tail_owners, plan.tails, length
    )
    return terms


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
