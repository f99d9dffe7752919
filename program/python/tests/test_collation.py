"""An error of collate names examples."""

from __future__ import annotations

from typing import Any

import numpy
import pytest

from ringleader_lane.core.errors import ExampleError
from ringleader_lane.data.collation import collate_examples
from ringleader_lane.data.dataset import Examples
from ringleader_lane.usercode.blame import describe_error


def collate(rows: list[Any]) -> Any:
    rows.reverse()
    return numpy.stack([numpy.float32(row["x"]) for row in rows])


@pytest.mark.parametrize(
    ("values", "want"),
    [
        (
            [numpy.zeros(3), numpy.zeros(2), numpy.zeros(2)],
            "example 20, which is {'x': float64 [3]}; most of its batch are {'x': float64 [2]}",
        ),
        (["1", "2", "n/a"], "example 22"),
        ([[1], [1, 2]], "example 20, example 21"),
        (["n/a"] * 20, ", ".join(f"example {i}" for i in range(20, 28)) + ", ..."),
    ],
)
def test_error_names_examples(values: list[Any], want: str) -> None:
    examples = Examples([{"x": x} for x in values], lambda at: f"example {20 + at}", None)
    with pytest.raises(ExampleError) as raised:
        collate_examples(collate, examples)
    text = describe_error(raised.value, __file__)
    assert "ValueError" in text
    assert text.endswith(f"(while collating {want})")
