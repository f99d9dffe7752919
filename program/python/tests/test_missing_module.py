"""What the error about a missing module advises."""

from pathlib import Path

import pytest

from ringleader_lane.core.errors import Code
from ringleader_lane.usercode.blame import describe_error


@pytest.mark.parametrize("is_project", [False, True])
def test_a_missing_folder_is_named(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, is_project: bool
) -> None:
    folder = tmp_path / "code"
    file = str(folder / "train.py")
    monkeypatch.setattr(Code, "folder", str(folder))
    monkeypatch.setattr(Code, "is_project", is_project)
    error = ModuleNotFoundError("No module named 'layers'", name="layers")
    assert f"{folder} is not on this machine" in describe_error(error, file)

    folder.mkdir()
    assert "is not on this machine" not in describe_error(error, file)
