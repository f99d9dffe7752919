"""The helpers for a GPU that need neither PyTorch nor a device."""

import subprocess

import pytest

from ringleader_lane.core.gpu import drop_workspace_variable


@pytest.mark.parametrize(
    ("version", "capability", "stays"),
    [
        ("2.11.0+cu130", (9, 0), False),
        ("2.9.1", (9, 0), True),  # its deterministic mode would raise an error
        ("2.11.0", (8, 0), True),  # a smaller workspace may select other kernels
    ],
)
def test_workspace_variable(
    monkeypatch: pytest.MonkeyPatch, version: str, capability: tuple[int, int], stays: bool
) -> None:
    monkeypatch.setenv("CUBLAS_WORKSPACE_CONFIG", ":4096:8")
    drop_workspace_variable(version, capability)
    seen = subprocess.run(["printenv", "CUBLAS_WORKSPACE_CONFIG"], capture_output=True, check=False)
    assert seen.stdout == (b":4096:8\n" if stays else b"")
