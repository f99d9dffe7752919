"""The keeper of a PyTorch program with tables or a joint loss, whose update takes gathered values."""

from __future__ import annotations

import math
from collections.abc import Iterator
from contextlib import contextmanager

import torch

from ..core.errors import Refused
from ..core.messages import Published, RowsRequest, ShardExtra, UpdateRequest
from ..core.tensorfile import Stored, unpack_tensors
from .bulk import CPU, clone_tensors, transfer_tensors
from .keeper import TorchKeeper
from .parts import TensorTable
from .tables import SparseTable, add_rows, check_values, hash_rows
from .tensors import Tensors, hash_tensors, load_tensors


class RowKeeper(TorchKeeper):
    """Reads of a table only the rows of the step and a slice, except in hash_tables and dump."""

    def make_table(self, stored: dict[str, Stored] | None = None) -> TensorTable:
        return SparseTable(self.device, stored)

    def list_tables(self) -> Tensors:
        return {name: t for name, t in self.list_published().items() if name in self.tables}

    def hash_tables(self) -> list[int]:
        return hash_tensors(self.list_tables().values(), self.device)

    def take_rows(self, request: RowsRequest) -> int:
        """Adds the rows of the shards. Returns the hash that members compare, or 0."""
        self.rows = add_rows(request["attached"], self.tensors, self.device)
        if not request["compare"]:
            return 0
        return hash_rows(self.list_tables(), self.rows, request["step"], self.device)

    def update(self, request: UpdateRequest) -> Published:
        means = [g.values().div_(request["count"]) for g in self.rows.values()]
        norms = torch._foreach_norm(means) if means else ()
        for packed in request["attached"]:
            self.take_joint_buffers(unpack_tensors(packed)[0], request["shards"])
        answer = super().update(request)
        if norms and math.isfinite(norm := math.hypot(*map(float, transfer_tensors(norms, CPU)))):
            answer["norm"] = norm
        self.rows = {}
        return answer

    def take_joint_buffers(self, written: dict[str, Stored], shards: list[ShardExtra]) -> None:
        for name in sorted(written.keys() & {name for s in shards for name in s["buffers"]}):
            raise Refused(
                f"encode and joint_loss both change {name}; want that in one of them, so give each "
                "its own buffer, or its own batch normalization",
                "joint_loss",
            )
        load_tensors(self.network, written)

    def dump(self, file: int, whole: bool) -> None:
        check_values(self.list_tables(), self.function)  # update may write rows without a gradient
        super().dump(file, whole)

    def hash_state(self) -> int:
        check_values(self.list_tables(), self.function)  # as in dump
        return super().hash_state()

    @contextmanager
    def check_rows(self) -> Iterator[None]:
        """Surrounds an update, and is check_update for the rows that have a gradient."""
        indices = clone_tensors([g.indices()[0] for g in self.rows.values()])
        touched = dict(zip(self.rows, indices, strict=True))

        def read(name: str) -> torch.Tensor:
            return self.tensors[name].detach().index_select(0, touched[name])

        known = self.parts.list_known() if touched else None
        unknown = (n for n in touched if known is not None and id(self.tensors[n]) not in known)
        before = {name: read(name) for name in unknown if self.rows[name].values().any()}
        yield
        check_values({name: read(name) for name in touched}, self.function)
        for name, values in before.items():
            is_known = id(self.tensors[name]) in (self.parts.list_known() or ())
            if not is_known and torch.equal(values, read(name)):
                self.leave_out(name)

    def apply_gradient(self) -> float | None:
        with self.check_rows():
            return super().apply_gradient()
