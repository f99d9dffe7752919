"""What evaluate may return."""

from __future__ import annotations

import numpy
import pytest

from ringleader_lane.core.errors import Refused
from ringleader_lane.core.metrics import read_metrics


def test_plain_numbers_come_first(capsys: pytest.CaptureFixture[str]) -> None:
    report = {
        "by_class": numpy.array([0.5, 1.0]),
        "macro": {"f1": 0.25},
        "accuracy": 0.75,
        "matrix": numpy.eye(2),
        "name": "run",
    }
    want = [("accuracy", 0.75), ("by_class/0", 0.5), ("by_class/1", 1.0), ("macro/f1", 0.25)]
    assert list(read_metrics(report).items()) == want
    assert "matrix, name" in capsys.readouterr().out


def test_no_number_is_an_error() -> None:
    with pytest.raises(Refused, match="evaluate returned name as a str"):
        read_metrics({"name": "run"})
