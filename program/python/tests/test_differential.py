"""The sums of drawn programs against plain autograd. make test-draws draws thousands.

With the strict device, the programs run on it.
"""

from __future__ import annotations

import os
from collections.abc import Iterator
from typing import Any

import pytest

from ringleader_lane.core import dynamo

torch = pytest.importorskip("torch")

from draws import compare_draw, draw_config  # noqa: E402

from ringleader_lane.torch import lookups  # noqa: E402
from ringleader_lane.torch.fused import Fused  # noqa: E402

DEVICE = "cuda" if torch.cuda.is_available() else "cpu"
FIRST, DRAWS = int(os.environ.get("FIRST_DRAW", "0")), int(os.environ.get("DRAWS", "48"))

pytestmark = pytest.mark.filterwarnings("ignore")


@pytest.mark.parametrize("seed", range(FIRST, FIRST + DRAWS))
def test_sum_is_that_of_plain_autograd(seed: int) -> None:
    compare_draw(seed, DEVICE)
    assert bool(Fused.kernels) == (DEVICE == "cuda")


def list_seeds(**wanted: Any) -> list[int]:
    """Returns the first seeds whose programs have these parts."""
    return [s for s in range(999) if wanted.items() <= draw_config(s, DEVICE).items()]


def test_dynamo_gets_no_function_of_ours(monkeypatch: pytest.MonkeyPatch) -> None:
    from torch._dynamo import convert_frame

    files: list[str] = []
    add = convert_frame.input_codes.add
    monkeypatch.setattr(
        convert_frame.input_codes, "add", lambda code: (files.append(code.co_filename), add(code))
    )
    for compiled in "last", "all":
        compare_draw(list_seeds(compiled=compiled, last="loop")[0], DEVICE)
    assert "/program.py" in files
    assert [f for f in files if "ringleader_lane" in f or f.endswith("_device.py")] == []


@pytest.fixture
def unmarked(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """Lets Dynamo compile this package."""
    monkeypatch.setattr(dynamo, "skip_frames", torch._C._dynamo.eval_frame.reset_code)
    dynamo.Hidden.names, dynamo.Hidden.imported = set(), 0
    yield
    dynamo.Hidden.names, dynamo.Hidden.imported = set(), 0


def test_draws_find_a_planted_fault(
    monkeypatch: pytest.MonkeyPatch, request: pytest.FixtureRequest
) -> None:
    """On a CPU, a checkpoint pairs a plain lookup with a gathered one. On a GPU, Dynamo compiles
    the mode that moves tensors.
    """
    if DEVICE == "cpu":
        monkeypatch.setattr(lookups, "is_saving_hooked", lambda: False)
        seeds = list_seeds(joint=True, keeps_graphs=True, compiled=None)
    else:
        request.getfixturevalue("unmarked")
        seeds = list_seeds(compiled="last", last="loop")
    with pytest.raises((AssertionError, torch.utils.checkpoint.CheckpointError)):
        for seed in seeds:
            compare_draw(seed, DEVICE)
