"""The names by which jobs know the parts of a stream. Stores keep them, so they must never change."""

from __future__ import annotations

import dataclasses
import datetime
import os
import pathlib
import types
from typing import Any

import numpy
import pytest

from ringleader_lane.core.errors import Refused
from ringleader_lane.data.apart import call_apart
from ringleader_lane.data.listing import Listing, find_common_folder, measure_files
from ringleader_lane.data.streamparts import StreamParts, find_parts


@dataclasses.dataclass
class Day:
    path: Any
    weight: float = 0.5


class Slotted:
    __slots__ = ("path",)

    def __init__(self, path: Any) -> None:
        self.path = path


@pytest.mark.parametrize(
    ("part", "name"),
    [
        (pathlib.Path("/logs/day-1/part-0"), "/logs/day-1/part-0"),
        (("/logs/a", numpy.int64(3)), '("/logs/a", 3)'),
        ({"to": 9, "day": datetime.date(2024, 3, 1)}, "(day=2024-03-01, to=9)"),
        (Day("/logs/a"), '(path="/logs/a", weight=0.5)'),
        (Slotted("/logs/a"), '(path="/logs/a")'),
        ("https://h/a?day=3&X-Amz-Date=1&X-Amz-Signature=b", "https://h/a?day=3"),
        ("https://h/a?sv=1&se=2&sig=c", "https://h/a"),
        ("https://h/a?st=2", "https://h/a?st=2"),
        ("https://ada:word@h/a", "https://h/a"),
        ("https://h/made%2Fup%2Fkey/a", "https://h/$KEY/a"),
    ],
)
def test_names(part: Any, name: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("KEY", "made/up/key")
    assert Listing([part], ["KEY"]).describe()["names"] == [name]


def test_files_are_found_in_any_value(tmp_path: pathlib.Path) -> None:
    (path := tmp_path / "a").write_text("abc")
    parts = [path, bytes(path), Day(path), Slotted(str(path)), [{"x": path}], f"file://{path}", 7]
    assert Listing(parts).describe()["sizes"] == list(map(measure_files, parts)) == [3] * 6 + [-1]


def test_files_in_folders_are_counted(tmp_path: pathlib.Path) -> None:
    for name in ("1/a", "1/hour/b", "1/_SUCCESS", "2/a.log", "2/b.tmp"):
        (path := tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        path.write_text("abc")
    parts = [(tmp_path, tmp_path / "1"), (tmp_path, f"{tmp_path}/2/*.log"), (tmp_path, 3)]
    want = ["2 files of 6 bytes", "1 file of 3 bytes", ""]
    assert Listing(parts).describe(folders=True)["inside"] == want


def test_parts_are_found_by_their_digest() -> None:
    digest = StreamParts(["x/b", "x/c"]).digest[:12]
    assert find_parts(Listing(["y/b", "y/c", "y/d"]), 2, digest) == [0, 1]
    assert find_parts(Listing(["y/a", "y/b", "y/c"]), 2, digest) == [1, 2]
    assert find_parts(Listing(["y/a", "y/b", "y/d"]), 2, digest) is None


def test_dataset_in_a_process_of_its_own() -> None:
    module = types.ModuleType("program")
    assert call_apart(lambda: [os.getppid()], module) == [os.getpid()]
    with pytest.raises(Refused, match="want a dataset that changes no global"):
        call_apart(lambda: vars(module).update(words=["a"]), module)


@pytest.mark.parametrize(
    ("paths", "folder"),
    [
        ([], ""),
        (["a/b"], "a/"),
        (["a/b/c", "a/bb"], "a/"),
        (["/a/x", "/b/x"], "/"),
        (["a/x", "b/x"], ""),
        (["s3://logs/1/a", "s3://logs/2/a", "s3://logs/1/b"], "s3://logs/"),
        (["s3://one/a", "s3://other/a"], "s3://"),
    ],
)
def test_common_folder(paths: list[str], folder: str) -> None:
    assert find_common_folder(paths) == folder
