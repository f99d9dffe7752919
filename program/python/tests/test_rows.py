"""Sparse rows and encoded values, on their way between processes."""

from __future__ import annotations

import dataclasses
from typing import Any

import pytest

torch = pytest.importorskip("torch")

from ringleader_lane.torch.encoded import join_encoded, pack_encoded  # noqa: E402
from ringleader_lane.torch.rows import Rows  # noqa: E402
from ringleader_lane.torch.tables import add_rows  # noqa: E402

CPU = torch.device("cpu")


def test_rows_are_added_in_the_order_of_the_shards() -> None:
    table = torch.nn.Parameter(torch.zeros(9, 1))

    def add(values: list[float]) -> Any:
        shards = [bytearray()]
        for shard, value in enumerate(values):
            rows = [[7, shard]]
            table.grad = torch.sparse_coo_tensor(rows, [[value], [1.0]], table.shape)
            shards.append(bytearray(Rows().pack({"table": table}, "loss")))
        total = add_rows(shards, {"table": table}, CPU)["table"]
        assert total.indices().tolist() == [[0, 1, 2, 7]]
        return total.values()[-1].item()

    assert add([1e8, 1, -1e8]) == 0
    assert add([1e8, -1e8, 1]) == 1


@dataclasses.dataclass
class Tokens:
    vectors: Any
    rest: Any


def test_encoded_values_keep_their_form() -> None:
    def encode(rows: int) -> bytearray:
        vectors = torch.full((rows, 2), rows, dtype=torch.bfloat16, requires_grad=True)
        value = Tokens(vectors, {3: (torch.ones(rows, dtype=torch.bool), None)})
        return bytearray(pack_encoded(value, 4, 4)[0])

    joined = join_encoded([encode(1), bytearray(), encode(0), encode(2)], CPU)
    assert joined.examples == 12
    assert joined.value.vectors.tolist() == [[1, 1], [2, 2], [2, 2]]
    assert joined.value.rest[3][0].tolist() == [True] * 3
    assert joined.value.rest[3][1] is None
    joined.value.vectors[1:].sum().backward()
    gradients = {s: leaves["encoded.vectors"].grad.sum() for s, leaves in joined.parts.items()}
    assert gradients == {0: 0, 2: 0, 3: 4}
