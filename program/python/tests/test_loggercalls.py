"""The calls that hooks make of their logger pass through a file."""

from __future__ import annotations

from pathlib import Path

import numpy
import pytest

torch = pytest.importorskip("torch")
Folder = pytest.importorskip("ringleader_lane.trainers.attributes.folder").Folder
loggercalls = pytest.importorskip("ringleader_lane.trainers.lightning.loggercalls")
Call, append_call, list_calls = loggercalls.Call, loggercalls.append_call, loggercalls.list_calls


@pytest.fixture(autouse=True)
def keep_calls(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Folder, "calls", str(tmp_path))


def append_text(step: int, text: object) -> str:
    return append_call(Call(step, ("experiment", "add_text"), (text,), {}))


def list_texts() -> tuple[list[str], bool]:
    calls, is_whole = list_calls(Folder.calls)
    return [call.arguments[0] for call in calls], is_whole


def test_values_keep_their_types() -> None:
    value = {"a": [numpy.arange(2)[::-1], (torch.ones(1), None)], 3: [True, 0.5, "text"]}
    assert not append_text(0, value)
    assert repr(list_texts()) == repr(([value], True))


def test_steps_that_are_repeated_count_once() -> None:
    for step, text in (1, "a"), (2, "lost"), (3, "lost"), (2, "b"), (2, "c"):
        append_text(step, text)
    assert list_texts() == (["a", "b", "c"], True)


def test_a_lost_call_has_its_reason(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(loggercalls, "MAX_BYTES", 1 << 20)
    assert "a range" in append_text(0, range(1))
    assert "1 MiB" in append_text(0, torch.ones(1 << 18))
    assert not append_text(0, "kept")
    assert list_texts() == (["kept"], True)


def test_a_damaged_file_gives_its_first_calls(tmp_path: Path) -> None:
    append_text(0, "a"), append_text(1, "b")
    file = tmp_path / loggercalls.FILE
    file.write_bytes(file.read_bytes()[:-100])
    assert list_texts() == (["a"], False)


def test_a_failing_or_private_call_ends_nothing() -> None:
    logger: list[int] = []
    calls = [Call(0, (name,), (1,), {}) for name in ("add_image", "__init__", "append")]
    [note] = loggercalls.repeat_calls(logger, calls)
    assert "logger.add_image" in note
    assert logger == [1]
