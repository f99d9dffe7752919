"""Spans of a gradient of floats, if a parameter gets two gradients in one backward pass."""

from __future__ import annotations

from typing import Any
from unittest import mock

import pytest

from ringleader_lane.core.errors import Refused
from ringleader_lane.step.spans import Spans


def make_spans(told: list[int]) -> Spans:
    """The first span has c and d, and the second one b."""
    parameters: Any = {name: mock.Mock() for name in "abcd"}
    return Spans(parameters, [2, 1, 1], told.append)


def run_pass(spans: Spans, names: str, is_watched: bool = True) -> None:
    spans.watch(is_watched)
    for name in names:
        spans.count_gradient(name)


def test_spans_are_told_in_order() -> None:
    told: list[int] = []
    run_pass(make_spans(told), "bdca")
    assert told == [0, 1]


@pytest.mark.parametrize("is_watched", [False, True])
def test_a_second_gradient_ends_the_watch(is_watched: bool) -> None:
    told: list[int] = []
    spans = make_spans(told)
    run_pass(spans, "ddcba", is_watched)
    run_pass(spans, "dcdba")
    assert told == []


def test_a_gradient_that_was_sent_is_named() -> None:
    with pytest.raises(Refused, match="gradient of d twice"):
        run_pass(make_spans([]), "dcd")
