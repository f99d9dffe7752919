"""Watching a loading takes a fixed amount of memory, and still finds its configuration."""

from __future__ import annotations

import os
import subprocess
import time
from pathlib import Path

import pytest

from ringleader_lane.usercode import accesses, paths
from ringleader_lane.usercode.accesses import Accesses


def read_files(watcher: Accesses, files: list[Path], size: int) -> None:
    for path in files:
        path.write_bytes(bytes(size))
        watcher.began = path.stat().st_ctime_ns + 1
        watcher.record_open(str(path), os.O_RDONLY)


@pytest.mark.parametrize("name", ["1.2.840.{}", "scan.v{}", "{}.dcm"])
def test_contents_have_a_limit(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, name: str) -> None:
    monkeypatch.setattr(accesses, "MAX_REMEMBERED", 1 << 16)
    watcher = Accesses()
    watcher.begin_loading(stores_files=True)
    read_files(watcher, [tmp_path / name.format(i) for i in range(200)], 1 << 10)
    read_files(watcher, [tmp_path / "config.yaml"], 100)
    assert sum(map(len, watcher.first_contents.values())) <= 1 << 16
    assert str(tmp_path / "config.yaml") in watcher.first_contents


def test_a_worker_keeps_no_content(tmp_path: Path) -> None:
    watcher = Accesses()
    watcher.begin_loading(stores_files=False)
    read_files(watcher, [tmp_path / "config.yaml"], 100)
    assert not watcher.first_contents


def test_paths_have_a_limit(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(accesses, "MAX_PATHS", 50)
    monkeypatch.setattr(accesses, "RESERVED_PATHS", 20)
    watcher = Accesses()
    read_files(watcher, [tmp_path / f"1.2.840.{i}" for i in range(100)], 0)
    read_files(watcher, [tmp_path / "config.yaml"], 0)
    read_files(watcher, [tmp_path / f"scan.v{i}" for i in range(100)], 0)
    assert len(watcher.read) == 70
    assert str(tmp_path / "config.yaml") in watcher.read


def test_a_file_is_an_output_if_it_changes_before_its_first_read(tmp_path: Path) -> None:
    watcher = Accesses()
    read_files(watcher, [tmp_path / "edited.json"], 1)
    watcher.begin_loading(stores_files=True)
    with pytest.raises(FileNotFoundError):
        watcher.record_open(str(tmp_path / "cache.json"), os.O_RDONLY)
    for name in "edited.json", "cache.json", "module.py":
        (tmp_path / name).write_text("new")
        watcher.record_open(str(tmp_path / name), os.O_RDONLY)
    assert watcher.list_outputs() == {str(tmp_path / "cache.json")}


def await_next_tick() -> None:
    """Gives the next change of a file a later time than all earlier ones."""
    now = time.time_ns()
    while time.clock_gettime_ns(accesses.FILE_CLOCK) <= now:
        pass


def test_a_change_is_a_childs_only_while_one_is_alive(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    names = "private.json", "linked.json", "edited.json", "copied.json"
    for name in (*names, "template.json"):
        (tmp_path / name).write_text("old")
    await_next_tick()
    watcher = Accesses()
    monkeypatch.setattr(paths, "accesses", watcher)
    monkeypatch.setattr(paths, "seen_paths", {})
    monkeypatch.chdir(tmp_path)
    watcher.begin_loading(stores_files=True)
    with paths.watch_paths():
        subprocess.run(["cp", "-p", "template.json", "copied.json"], check=True)
        Path("template.json").read_text()
        await_next_tick()
        os.link("linked.json", "link.json")
        os.chmod("private.json", 0o600)
        os.utime("edited.json")
        for name in names:
            Path(name).read_text()
    changed = {Path(path).name: by_child for path, by_child in watcher.changed.items()}
    assert changed == {"copied.json": True, "edited.json": False}
