"""The range of versions is the one that make test-versions tests."""

from __future__ import annotations

import pathlib
import re

import numpy
import pytest

from ringleader_lane.core.versions import TESTED, note_untested, read_minor

SCRIPTS = pathlib.Path(__file__).parents[3] / "scripts"


@pytest.mark.parametrize(("end", "place"), [("oldest", 1), ("newest", 2)])
def test_the_ends_are_tested(end: str, place: int) -> None:
    lines = (SCRIPTS / f"program-packages-{end}.txt").read_text().splitlines()
    pinned = dict(re.split("==?", line) for line in lines if not line.startswith("#"))
    torch = "torch" if "torch" in pinned else "pytorch-cpu"  # from PyPI, or from conda-forge
    for module, package in ("sys", "python"), ("torch", torch), ("numpy", "numpy"):
        assert read_minor(pinned[package]) == read_minor(TESTED[module][place])


@pytest.mark.parametrize(
    ("version", "is_noted"),
    [("1.9.3", True), ("1.26.0", False), ("2.5.9+local", False), ("2.10.0rc1", True)],
)
def test_a_version_outside_gets_a_note(
    monkeypatch: pytest.MonkeyPatch, version: str, is_noted: bool
) -> None:
    monkeypatch.setattr(numpy, "__version__", version)
    assert any(f"NumPy {version}" in note for note in note_untested()) == is_noted


def test_the_manual_names_the_tested_pytorch() -> None:
    name, oldest, newest = TESTED["torch"]
    guide = SCRIPTS.parent / "docs/guides/trainer/programs.md"
    assert f"{name} {oldest} to {newest}" in guide.read_text("utf-8")
