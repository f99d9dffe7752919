"""A script that takes the number of GPUs for the world size gets a warning."""

import pytest

from ringleader_lane.usercode.world import World
from ringleader_lane.usercode.worldnotes import take_notes

torch = pytest.importorskip("torch")
lazy_cuda = pytest.importorskip("ringleader_lane.torch.lazy_cuda")


def test_the_device_count_warns(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(lazy_cuda, "has_gpu", lambda: True)
    monkeypatch.setattr(World, "asked", set())
    monkeypatch.setattr(World, "told", set())
    with lazy_cuda.answer_for_gpu():
        assert torch.cuda.device_count() == 1
    assert "device_count" not in str(take_notes(1))
    assert "reads torch.cuda.device_count(), which is that of one" in str(take_notes(2))
