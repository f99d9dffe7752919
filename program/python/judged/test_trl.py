"""Each stable trainer of TRL agrees with torchrun, gets an objection, or is refused."""

from __future__ import annotations

from pathlib import Path

import pytest
import trl
from judge import measure_distance, run_job, run_torchrun

from ringleader_lane.trainers.huggingface.trl import COMPARED

SCRIPT = "trl_trainers"
LIMIT = 1e-3  # of the trained way, as in debug --compare
DIFFERS = "trains a different loss"
AGREEING = "SFT", "DPO", "Reward", "KTO-apo_zero_unpaired"  # this loss of KTO has no KL term
GATHERING = ("KTO",)
REFUSED = "GRPO", "RLOO", "Distillation"
NOT_RUN = ("AsyncGRPO",)  # it needs a server of vLLM


@pytest.fixture(scope="module")
def judged(tmp_path_factory: pytest.TempPathFactory) -> Path:
    folder = tmp_path_factory.mktemp("torchrun")
    run_torchrun(SCRIPT, folder, [*AGREEING, *GATHERING])
    return folder


def test_each_stable_trainer_has_a_result() -> None:
    stable = {name.removesuffix("Trainer") for name in trl.__all__ if name.endswith("Trainer")}
    compared = {variant.partition("-")[0] for variant in (*AGREEING, *GATHERING)}
    assert stable - {*compared, *REFUSED, *NOT_RUN} == set()
    kinds = [getattr(trl, f"{name}Trainer") for name in compared]
    assert {f"{kind.__module__}.{kind.__name__}" for kind in kinds} == set(COMPARED)


@pytest.mark.parametrize("variant", AGREEING)
def test_agrees(variant: str, tmp_path: Path, judged: Path) -> None:
    said = run_job(SCRIPT, tmp_path, variant)
    assert measure_distance(tmp_path, judged / variant) < LIMIT
    for warning in DIFFERS, "asks torch.distributed", "has not compared", "which lacks":
        assert warning not in said
    assert "reads and changes" not in said


@pytest.mark.parametrize("variant", GATHERING)
def test_objects_to_a_different_loss(variant: str, tmp_path: Path, judged: Path) -> None:
    said = run_job(SCRIPT, tmp_path, variant, code=3)
    assert "objection gathered-loss" in said
    assert f"trl/trainer/{variant.lower()}_trainer.py line" in said
    said = run_job(SCRIPT, tmp_path, variant, "--set", "what.program.waive=[gathered-loss]")
    assert said.count(DIFFERS) == 1
    assert measure_distance(tmp_path, judged / variant) > LIMIT


@pytest.mark.parametrize("variant", REFUSED)
def test_is_refused(variant: str, tmp_path: Path) -> None:
    said = run_job(SCRIPT, tmp_path, variant, code=3)
    assert f"TRL's {variant}Trainer, which generates batches; it keeps batches between" in said
