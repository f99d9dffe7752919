"""The number of examples in a data sample."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any

import pytest

from ringleader_lane.checks import sample
from ringleader_lane.data.dataset import IndexedData


class Computed:
    def __init__(self, size: int) -> None:
        self.size = size

    def __len__(self) -> int:
        return self.size

    def __getitem__(self, index: int) -> int:
        return index


@pytest.mark.parametrize(
    ("data", "wanted", "examples"),
    [
        (Computed(16_384), 0, 16_384),
        (Computed(100_000), 0, 4096),
        (Computed(100_000), 65_536, 65_536),  # as a run of version 0.14 has
        (list(range(100_000)), 0, 65_536),
        ([bytes(1 << 17)] * 2000, 0, 256),
    ],
)
def test_the_data_alone_decides_the_sample(data: object, wanted: int, examples: int) -> None:
    program: Any = SimpleNamespace(
        data=IndexedData(data, lambda *_: None),
        select_batch=lambda _: None,
        functions=SimpleNamespace(has=lambda _: False),
    )
    assert sample.sample_data(program, 1024, wanted)[-1][0] == examples


def test_examples_that_are_read_together_count_as_progress() -> None:
    """Otherwise a long sample of a Subset would pass for an endless loop."""

    class Subset(Computed):
        def __getitems__(self, indices: list[int]) -> list[int]:
            return indices

    reports: list[None] = []
    IndexedData(Subset(10), lambda: reports.append(None)).read_examples([1, 2])
    assert reports
