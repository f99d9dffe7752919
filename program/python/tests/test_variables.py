"""Caches in global variables pass the inspection, and hidden state does not."""

from __future__ import annotations

import types
from typing import Any

import pytest

from ringleader_lane.core.errors import Refused
from ringleader_lane.data.batches import Batch
from ringleader_lane.step.variables import read_past_caches

PROGRAM = """
class Row:
    def __init__(self, i): self.i = i
def load(file): return [Row(8 * file + i) for i in range(8)]
number, rows, words = -1, [], {}
alias = words
def get(i):
    global number, rows
"""
CHANGES_FILE = "    if number != i // 8: number = i // 8; "


def inspect(body: str) -> list[Any]:
    module: Any = types.ModuleType("program")
    exec(PROGRAM + body, vars(module))
    module.get(31)  # the fingerprint has read examples before

    def read(indices: Any) -> Batch:
        return Batch([module.get(i) for i in indices], None)

    shards: Any = [[1, 9], [25, 17], [26, 2], [1, 9]]
    return [batch.value for batch in read_past_caches(module, "loss", read, shards)]


@pytest.mark.parametrize(
    "body",
    [
        "rows = load(number)\n    return rows[i % 8].i",
        "rows[:] = load(number)\n    return rows[i % 8].i",
        "words['rows'] = load(number)\n    return alias['rows'][i % 8].i",
    ],
)
def test_cache_of_one_file_passes(body: str) -> None:
    assert inspect(CHANGES_FILE + body) == [[1, 9], [25, 17], [26, 2], [1, 9]]


@pytest.mark.parametrize(
    "body",
    [
        "    return words.setdefault(i, len(words))",
        "    return alias.setdefault(i, len(alias))",
        "    if i not in rows: rows = [*rows, i]\n    return rows.index(i)",
        "    number += 1\n    return i",
    ],
)
def test_hidden_state_is_refused(body: str) -> None:
    with pytest.raises(Refused, match="changes the global variable"):
        inspect(body)
