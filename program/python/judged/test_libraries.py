"""Libraries that build on the trainers give the weights of torchrun: make test-libraries."""

from __future__ import annotations

from pathlib import Path

import huggingface_hub
import pytest
from judge import call_ringleader, measure_distance, run_job, run_torchrun

LIMIT = 1e-3  # of the trained way, as in debug --compare


def compare(script: str, variant: str, folder: Path) -> None:
    run_torchrun(script, folder, [variant])
    run_job(script, folder / "job", variant)
    assert measure_distance(folder / "job", folder / variant) < LIMIT


def test_sentence_transformers(tmp_path: Path) -> None:
    files = ["*.json", "*.txt", "model.safetensors"]
    huggingface_hub.snapshot_download(
        "sentence-transformers/all-MiniLM-L6-v2", allow_patterns=files
    )
    compare("retriever", "no_duplicates", tmp_path)


@pytest.mark.parametrize("library", ["trl", "peft"])
def test_finetuning(library: str, tmp_path: Path) -> None:
    compare("finetuning", library, tmp_path)


def test_rectools_also_through_a_kill(tmp_path: Path) -> None:
    compare("recommender", "softmax", tmp_path)
    folder, fault = tmp_path / "job", "kill:worker:1@5"
    flags = "--dir", "killed", "--workers", "2", "--fault", fault
    assert f"fault {fault}" in run_job("recommender", folder, "softmax", *flags)
    runs = "ringleader-run", "killed"
    assert len({call_ringleader(folder, "checkpoint", "digest", run) for run in runs}) == 1
