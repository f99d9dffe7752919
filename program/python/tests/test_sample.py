"""The size of the data sample of examples that a program computes."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any

import pytest

from ringleader_lane.checks import sample
from ringleader_lane.data.dataset import IndexedData


@pytest.mark.parametrize(("seconds", "examples"), [(1e-5, 65_536), (1e-3, 16_384), (0.1, 256)])
def test_quick_examples_are_sampled_furthest(
    monkeypatch: pytest.MonkeyPatch, seconds: float, examples: int
) -> None:
    class Computed:
        reads = 0

        def __len__(self) -> int:
            return 100_000

        def __getitem__(self, index: int) -> int:
            self.reads += 1
            return index

    data = Computed()
    monkeypatch.setattr(sample, "time", SimpleNamespace(monotonic=lambda: data.reads * seconds))
    program: Any = SimpleNamespace(
        data=IndexedData(data, lambda *_: None),
        select_batch=lambda _: None,
        functions=SimpleNamespace(has=lambda _: False),
    )
    assert sample.sample_data(program, 1024, 0)[-1][0] == examples
