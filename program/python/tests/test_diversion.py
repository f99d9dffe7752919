"""A diverted program sees what it would see on the real file system, and changes nothing."""

from __future__ import annotations

import bz2
import glob
import multiprocessing
import os
import random
import shutil
import tarfile
import tempfile
from collections.abc import Callable
from concurrent.futures import ProcessPoolExecutor
from pathlib import Path

import pytest

from ringleader_lane.usercode.diversion import divert_writes
from ringleader_lane.usercode.overlay import Overlay

NAMES = ("a", "b", "new", "old", "old/a", "old/b", "old/deep", "old/deep/a", "new/a", "link/a")


def write_text(path: str, mode: str, text: str) -> None:
    with open(path, mode) as file:
        file.write(text)


OPERATIONS: list[Callable[[str, str], object]] = [
    lambda a, b: write_text(a, "w", b),
    lambda a, b: write_text(a, "a", b),
    lambda a, b: write_text(a, "x", b),
    lambda a, b: write_text(a, "r+", b),
    lambda a, b: Path(a).replace(b),
    shutil.copy2,
    lambda a, _: Path(a).touch(),
    lambda a, _: Path(a).read_text(),
    lambda a, _: sorted(os.listdir(a)),
    lambda a, _: os.makedirs(a, exist_ok=True),
    lambda a, _: os.remove(a),
    lambda a, _: os.rmdir(a),
    lambda a, _: shutil.rmtree(a),
]


def create_files(root: Path) -> Path:
    (root / "old/deep").mkdir(parents=True)
    for name in ("a", "old/a", "old/deep/a"):
        (root / name).write_text(name)
    (root / "link").symlink_to(root / "old")
    return root


def stamp_files(root: Path) -> dict[Path, tuple[int, bytes]]:
    return {
        p: (p.lstat().st_ctime_ns, p.read_bytes() if p.is_file() else b"") for p in root.rglob("*")
    }


def run_operations(root: Path, seed: int, copies: Path | None) -> list[object]:
    """Returns the result of each random operation, and the names that exist after it."""
    if copies:
        divert_writes(str(copies), [], [])
    os.chdir(root)
    draw = random.Random(seed)
    results: list[object] = []
    for _ in range(40):
        operation = draw.randrange(len(OPERATIONS))
        names = draw.choices(NAMES, k=2)
        try:
            result = OPERATIONS[operation](*names)
        except OSError:
            result = "fails"
        tree = sorted((at, sorted(folders), sorted(files)) for at, folders, files in os.walk("."))
        results.append((operation, names, result, tree))
    return results


def call_in_fork(function: Callable[..., object], *arguments: object) -> object:
    with ProcessPoolExecutor(1, multiprocessing.get_context("fork")) as pool:
        return pool.submit(function, *arguments).result()


@pytest.mark.parametrize("seed", range(12))
def test_random_operations(tmp_path: Path, seed: int) -> None:
    expected = call_in_fork(run_operations, create_files(tmp_path / "real"), seed, None)
    root = create_files(tmp_path / "diverted")
    before = stamp_files(root)
    assert call_in_fork(run_operations, root, seed, tmp_path) == expected
    assert stamp_files(root) == before


def use_standard_library(root: Path, copies: Path | None) -> list[object]:
    """Saves and rotates files through modules that were imported before the diversion."""
    if copies:
        divert_writes(str(copies), [], [])
    os.chdir(root)
    Path("new").mkdir()
    Path("new/a").write_text("new")
    Path("old/a").unlink()
    with bz2.open("a", "wt") as packed:
        packed.write("packed")
    with tarfile.open("b", "w") as archive:
        archive.add("new")
    with tarfile.open("b") as archive:
        archived = archive.getnames()
    with tempfile.NamedTemporaryFile(dir="old"), tempfile.TemporaryDirectory(dir="old"):
        entries = len(list(Path("old").iterdir()))
    found = [sorted(Path().glob(pattern)) for pattern in ("**/*", "*/a", "new/a")]
    return [Path("a").read_bytes(), archived, entries, found, sorted(glob.glob("*/*"))]


def test_standard_library(tmp_path: Path) -> None:
    expected = call_in_fork(use_standard_library, create_files(tmp_path / "real"), None)
    root = create_files(tmp_path / "diverted")
    before = stamp_files(root)
    assert call_in_fork(use_standard_library, root, tmp_path) == expected
    assert stamp_files(root) == before


def test_cache_takes_only_new_files(tmp_path: Path) -> None:
    cache = create_files(tmp_path / "cache")
    overlay = Overlay(str(tmp_path), [], [str(cache)])
    overlay.began = (cache / "a").stat().st_ctime_ns + 1
    assert overlay.is_protected(overlay.find_place(f"{cache}/a"))
    assert not overlay.is_protected(overlay.find_place(f"{cache}/b"))
    assert overlay.is_protected(overlay.find_place(f"{cache}/../b"))
