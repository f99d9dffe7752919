"""What a lane does around the start of CUDA. Stand-ins take the place of the GPU."""

from __future__ import annotations

import copy
import os
from types import SimpleNamespace
from typing import Any

import pytest

torch = pytest.importorskip("torch")

from ringleader_lane.core.seeds import seed_libraries  # noqa: E402
from ringleader_lane.torch.devicesum import Pin  # noqa: E402
from ringleader_lane.usercode.withheld import VISIBLE, watch_environment  # noqa: E402


def test_a_seed_from_before_the_start_of_cuda_holds(monkeypatch: pytest.MonkeyPatch) -> None:
    generator, waiting = torch.Generator(), type(torch.cuda._lazy_seed_tracker)()
    monkeypatch.setenv("CUDA_VISIBLE_DEVICES", "0")
    monkeypatch.setattr(torch.cuda, "_lazy_seed_tracker", waiting)
    monkeypatch.setattr(torch.cuda, "default_generators", (generator,))
    monkeypatch.setattr(torch.cuda.random, "current_device", lambda: 0)

    seed_libraries(1)
    seed_libraries(2)
    assert not torch.cuda.is_initialized()
    for call, _ in filter(None, waiting.get_calls()):  # as PyTorch does at the start
        call()
    assert generator.initial_seed() == 2


@pytest.mark.parametrize("wanted", [True, False])
def test_a_failed_pinning_leaves_no_error(monkeypatch: pytest.MonkeyPatch, wanted: bool) -> None:
    errors: list[int] = []

    def fail(*_: int) -> int:
        errors.append(1)  # cudaErrorInvalidValue
        return errors[-1]

    def run_kernel(*_: int, device: Any) -> None:
        if errors and device.type == "cuda":
            raise RuntimeError(f"CUDA error: {errors.pop()}")

    pin = Pin(torch.device("cuda"))
    pin.held = torch.zeros(0 if wanted else 4)
    runtime = SimpleNamespace(cudaHostRegister=fail, cudaHostUnregister=fail)
    monkeypatch.setattr(torch.cuda, "cudart", lambda: runtime)
    monkeypatch.setattr(torch, "ones", run_kernel)

    pin.hold(torch.zeros(4)) if wanted else pin.release()
    assert not errors


def test_the_gpu_outlasts_a_cleared_environment(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(VISIBLE, "3")
    monkeypatch.setattr(os, "putenv", os.putenv)
    monkeypatch.setattr(os, "environ", copy.copy(os.environ))  # noqa: PLW1507  keeps the class
    asked, before = watch_environment([], "/program.py", has_gpu=True), dict(os.environ)
    try:
        os.environ.clear()
        assert dict(os.environ) == {VISIBLE: "3"}
    finally:
        os.environ.update(before)
    assert not asked
    os.environ[VISIBLE] = "0"
    assert (os.environ[VISIBLE], asked) == ("3", {VISIBLE})
