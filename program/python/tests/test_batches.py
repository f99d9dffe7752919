"""Batches between two processes."""

from __future__ import annotations

import pytest

from ringleader_lane.data.batches import Batch, pack_batch, unpack_batch

torch = pytest.importorskip("torch")


def test_tensors_stay_as_they_are() -> None:
    table = torch.arange(24.0).reshape(4, 6)
    tensors = [
        *(table[1:3], table.T, table[0, 0], table[:0], table > 3),
        *(table.bfloat16(), table.to_sparse(), table.clone().requires_grad_()),
    ]
    got = unpack_batch(pack_batch(Batch([*tensors, tensors[0]], None))).value
    assert got.pop() is got[0]
    for a, b in zip(got, tensors, strict=True):
        torch.testing.assert_close(a, b, rtol=0, atol=0, check_stride=True)
        assert a.requires_grad == b.requires_grad


def test_a_view_leaves_its_table_behind() -> None:
    assert len(pack_batch(Batch(torch.zeros(1000, 1000)[:2], None))) < 9000
