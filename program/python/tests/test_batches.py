"""Batches between two processes."""

from __future__ import annotations

import hashlib
from typing import Any

import pytest

from ringleader_lane.core.fingerprint import add_selected, fingerprint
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


class Doubled(torch.utils.data.TensorDataset):
    def __getitem__(self, i: int) -> object:
        return 2 * self.tensors[0][i]


IMAGES = torch.rand(6, 4, 4, 3)
PAIRS = torch.utils.data.TensorDataset(IMAGES[:, 1:, 0].mT, torch.arange(6) > 2)


@pytest.mark.parametrize(
    ("data", "is_selected"),
    [
        (PAIRS, True),
        (IMAGES, True),
        (torch.zeros(6, 0), True),
        (torch.utils.data.TensorDataset(torch.rand(6, 5000)), True),
        (IMAGES.bfloat16()[:, 0, 0, 0], True),
        (torch.utils.data.random_split(PAIRS, [5, 1])[0], True),
        (torch.utils.data.Subset(PAIRS, range(-5, 0)), False),
        (IMAGES.permute(0, 3, 1, 2), False),
        (IMAGES.clone().requires_grad_(), False),
        (Doubled(IMAGES), False),
        (list(IMAGES), False),
    ],
)
def test_a_selected_batch_is_the_collated_one(data: Any, is_selected: bool) -> None:
    from ringleader_lane.torch.batches import select_batch

    got = select_batch(data, [4, 0, 4])
    assert (got is not None) == is_selected
    if is_selected:
        want = torch.utils.data.default_collate([data[i] for i in (4, 0, 4)])
        assert type(got) is type(want)
        torch.testing.assert_close(got, want, rtol=0, atol=0, check_stride=True)
        add_selected(digest := hashlib.sha256(), got, 3)
        assert digest.hexdigest() == fingerprint([data[i] for i in (4, 0, 4)])
