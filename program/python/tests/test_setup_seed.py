"""With several processes, setup draws from the seed of seed_everything, as it does under DDP."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest
from test_lightning import BASE
from trainerjobs import inspect_source

from ringleader_lane.core.corrections import REAL_PROCESSES, SETUP_SEED

pytestmark = pytest.mark.filterwarnings("ignore")

DRAWS = {
    "torch": "torch.rand(()).item()",
    "numpy": "numpy.random.rand()",
    "random": "random.random()",
    "undone": "draw_apart()",
}


def inspect_setup(draw: str, corrections: str, nproc: int = 2) -> tuple[bool, Any]:
    """Also tells whether setup has drawn the first number after the seed."""
    source = f"""{BASE}
    def setup(self, stage):
        pathlib.Path("is_first").write_text(str({draw} == FIRST))
import pathlib, random, numpy, lightning
def draw_apart():
    with torch.random.fork_rng():
        return torch.rand(()).item()
lightning.seed_everything(3)
FIRST = {draw}
torch.rand(()), numpy.random.rand(), random.random()
"""
    answer = inspect_source(source, nproc=nproc, shards=nproc, size=8, corrections=corrections)
    return Path("is_first").read_text() == "True", answer


@pytest.mark.parametrize("draw", DRAWS.values(), ids=DRAWS)
def test_setup_draws_from_the_seed_unless_the_run_began_without_that(draw: str) -> None:
    for corrections in SETUP_SEED, "":
        is_first, answer = inspect_setup(draw, corrections)
        assert is_first == bool(corrections)
        assert answer["relevant"].split() == [REAL_PROCESSES, SETUP_SEED]


def test_a_single_process_keeps_its_generators() -> None:
    is_first, answer = inspect_setup(DRAWS["torch"], SETUP_SEED, nproc=1)
    assert not is_first
    assert not answer["relevant"]


def test_a_setup_without_draws_needs_no_correction() -> None:
    now, before = (inspect_setup("0", corrections)[1] for corrections in (SETUP_SEED, ""))
    assert now["relevant"] == REAL_PROCESSES
    assert (now["fingerprint"], now["gradient"]) == (before["fingerprint"], before["gradient"])
