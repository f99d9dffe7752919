"""The order of a stream, without a worker."""

from __future__ import annotations

import collections
import itertools
import pathlib
import random
from collections.abc import Iterator
from typing import Any, cast

import numpy
import pytest

from ringleader_lane.core.fingerprint import checksum_examples
from ringleader_lane.core.messages import Position, ShardRequest
from ringleader_lane.data.listing import Listing
from ringleader_lane.data.streamparts import StreamParts
from ringleader_lane.data.streams import Stream

SIZES = [5, 0, 23, 1, 8, 8, 16]
SHARDS, BATCH = 3, 4

Example = tuple[int, int, int]  # part, index, and a number that tells the passes apart


def read(part: int) -> Iterator[Example]:
    token = random.getrandbits(60)
    return ((part, i, token) for i in range(SIZES[part]))


def open_stream(shuffled: bool = True) -> Stream:
    options: Any = {"seed": 9, "shards": SHARDS, "batch": BATCH, "block": 8}
    options |= {"shuffled": shuffled, "compared": True, "columns": False, "epochs": 0}
    return Stream(Listing(range(len(SIZES))), read, options, lambda: None)


def read_steps(steps: int, keeps_stream: bool, shuffled: bool = True) -> list[list[Example]]:
    """Returns the examples by shard."""
    stream = open_stream(shuffled)
    positions: list[Position | None] = [{"pass": 0, "place": 0, "offset": 0, "hash": 0}] * SHARDS
    found: list[list[Example]] = [[] for _ in range(SHARDS)]
    for _ in range(steps):
        for shard in range(SHARDS):
            stream = stream if keeps_stream else open_stream(shuffled)
            request = {"shard": shard, "position": positions[shard], "indices": range(BATCH)}
            examples = stream.read_shard(cast("ShardRequest", {**request, "seed": 0}))
            found[shard] += examples.values
            positions[shard] = examples.position
    return found


@pytest.mark.parametrize("shuffled", [True, False])
def test_a_position_says_all(shuffled: bool) -> None:
    assert read_steps(40, True, shuffled) == read_steps(40, False, shuffled)


def test_each_example_once_in_a_pass() -> None:
    readings = collections.defaultdict(list)
    for part, index, token in itertools.chain(*read_steps(200, True)):
        readings[part, token].append(index)
    whole = [part for (part, _), found in readings.items() if len(found) == SIZES[part]]
    assert len(readings) - len(whole) <= SHARDS  # the open parts
    assert all(len(set(found)) == len(found) for found in readings.values())
    passes = collections.Counter(whole)
    assert passes.keys() == {0, 2, 3, 4, 5, 6}
    assert min(passes.values()) >= 34  # of 200 * 12 / 61; a shard with long parts is behind


def test_the_order_never_changes() -> None:
    assert [e[:2] for e in read_steps(2, True)[1]] == [
        (0, 3),
        (0, 1),
        (0, 0),
        (0, 2),
        (0, 4),
        (3, 0),
        (5, 6),
        (5, 7),
    ]
    in_order = [(0, i) for i in range(5)] + [(3, 0), (6, 0), (6, 1)]
    assert [e[:2] for e in read_steps(2, True, shuffled=False)[0]] == in_order


def test_parts_may_lie_in_another_folder() -> None:
    def digest(folder: str, *names: str) -> str:
        return StreamParts([(f"{folder}/{name}/0.parquet", 1) for name in names]).digest

    assert digest("/a", "day1", "day2") == digest("s3://b/c", "day1", "day2")
    assert digest("/a", "day1", "day2") != digest("/a", "day2", "day1")


@pytest.mark.parametrize("dtype", ["float32", "object", "datetime64[s]"])
def test_checksum_follows_values(dtype: str) -> None:
    def checksum(last: int) -> int:
        table = (numpy.array([[1, 2]] * 99 + [[3, last]]) * 1000).astype(dtype)
        return checksum_examples([{"x": row, "y": "text"} for row in table], 0)

    assert checksum(4) == checksum(4) != checksum(5)


def test_sizes_of_files_are_listed(tmp_path: pathlib.Path) -> None:
    paths = [tmp_path / f"day={i}, a.txt" for i in range(2000)]
    paths[1].write_text("abc")
    assert StreamParts(paths[:2]).list_sizes() == " day=0%2C%20a.txt=0 day=1%2C%20a.txt=3"
    assert not StreamParts([0, 1, 2]).list_sizes()
    many = StreamParts(paths).list_sizes()
    assert many.startswith(" day=0%2C%20a.txt,day=31%2C%20a.txt=3 ")
    assert len(many) <= 3000
