"""The tables of a model, in the process that updates them. A step reads only some of their rows."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import torch

from ..core.errors import NotFinite, Refused
from ..core.fingerprint import checksum
from ..core.tensorfile import Stored
from ..state.keeper import Place
from .bulk import CPU, clone_tensors, list_finite, transfer_tensors
from .parts import TensorTable
from .rows import unpack_rows
from .tensors import Tensors, hash_tensors

SLICE_BYTES = 4 << 20  # of all tables together, which members compare in a step beside its rows


def add_rows(shards: list[bytearray], tensors: Tensors, device: torch.device) -> Tensors:
    """Returns the sum of the shards' rows by table, as coalesced gradients.

    The order of the terms is that of the shards, so the bits depend only on the job. No row is
    twice in a shard, so index_add_ has one result. The host adds, which saves a GPU its waits.
    """
    terms: dict[str, list[tuple[torch.Tensor, torch.Tensor]]] = {}
    for shard in shards:
        for name, term in unpack_rows(shard).items():
            terms.setdefault(name, []).append(term)
    sums = [t for name in terms for t in add_terms(terms[name])]
    if device != CPU:  # an optimizer may keep a gradient, and its memory must be aligned
        sums = clone_tensors(transfer_tensors(sums, device))
    return {
        name: torch.sparse_coo_tensor(
            indices[None], values, tensors[name].shape, check_invariants=False, is_coalesced=True
        )
        for name, indices, values in zip(terms, sums[::2], sums[1::2], strict=True)
    }


def add_terms(terms: list[tuple[torch.Tensor, torch.Tensor]]) -> tuple[torch.Tensor, torch.Tensor]:
    """Returns the distinct rows, ascending, and their sums."""
    keys = torch.cat([indices for indices, _ in terms])
    distinct, places = keys.unique(return_inverse=True)
    total = terms[0][1].new_zeros([len(distinct), *terms[0][1].shape[1:]])
    sizes = [len(indices) for indices, _ in terms]
    for (_, values), place in zip(terms, places.split(sizes), strict=True):
        total.index_add_(0, place, values)
    return distinct, total


def read_rows(table: torch.Tensor, gradient: torch.Tensor) -> torch.Tensor:
    """Returns the values of the rows that a gradient has."""
    return table.detach().index_select(0, gradient.indices()[0])


def hash_rows(tables: Tensors, gradients: Tensors, step: int, device: torch.device) -> int:
    """Hashes the rows that have a gradient, and a slice of each table that rotates with the step."""
    period = -(-sum(t.nbytes for t in tables.values()) // SLICE_BYTES) or 1
    turn, parts = step % period, []
    for name, table in tables.items():
        parts.append(
            table.detach()[len(table) * turn // period : len(table) * (turn + 1) // period]
        )
        if name in gradients:
            parts.append(read_rows(table, gradients[name]))
    return checksum(hash_tensors([part for part in parts if part.numel()], device))


def check_values(tables: Tensors, function: str) -> None:
    """Refuses rows of tables after an update."""
    for name, is_finite in zip(tables, list_finite(list(tables.values())), strict=True):
        if is_finite or tables[name].isfinite().all():
            continue
        raise NotFinite(
            f"{function} writes NaN or infinity to the table {name}; want finite numbers: lower "
            "the learning rate, or clip the gradient",
            function,
        )


@contextmanager
def explain_dense(function: str, declared: set[str]) -> Iterator[None]:
    """Surrounds an update without what.program.sparse, in which an optimizer may want rows."""
    try:
        yield
    except (Refused, RuntimeError) as error:
        cause = error.__cause__ if isinstance(error, Refused) else error
        if (
            not declared
            or not isinstance(cause, RuntimeError)
            or "sparse" not in str(cause).lower()
        ):
            raise
        raise Refused(
            f"{function} fails: {' '.join(str(cause).split())}; the job makes the gradient of "
            f"{min(declared)} dense, although it has sparse=True; want what.program.sparse: true",
            function,
        ) from cause


class SparseTable(TensorTable):
    """Also stores sparse state of an optimizer, such as SGD's momentum.

    It does not coalesce the state: that would round, and only on a worker that has loaded it.
    """

    def store(self, path: str, array: Any) -> tuple[Stored, Place]:
        if not isinstance(array, torch.Tensor) or not array.is_sparse:
            return super().store(path, array)
        indices = self.put(f"{path}/indices", array._indices())
        stored, place = super().store(path, array._values())
        sparse = {"indices": indices, "shape": list(array.shape), "coalesced": array.is_coalesced()}
        return stored, {**place, "sparse": sparse}

    def load(self, stored: Stored, place: Place) -> Any:
        values = super().load(stored, place)
        if (sparse := place.get("sparse")) is None:
            return values
        indices, coalesced = self.get(sparse["indices"]), sparse["coalesced"]
        return torch.sparse_coo_tensor(
            indices, values, sparse["shape"], check_invariants=True, is_coalesced=coalesced
        )
