"""A pretrained model is fine-tuned as under torchrun: make test-pretrained."""

from __future__ import annotations

import json
from pathlib import Path

import huggingface_hub
import pytest
from judge import measure_distance, run_job, run_torchrun


def list_evaluations(folder: Path) -> dict[int, float]:
    history = json.loads((folder / "state.json").read_text())["log_history"]
    return {entry["step"]: entry["eval_label_logit"] for entry in history if "eval_loss" in entry}


def test_finetuning_with_evaluations_and_checkpoints(tmp_path: Path) -> None:
    files = ["*.json", "*.txt", "model.safetensors"]
    huggingface_hub.snapshot_download(
        "sentence-transformers/all-MiniLM-L6-v2", allow_patterns=files
    )
    job, judge = tmp_path / "job", tmp_path / "plain"
    run_torchrun("pretrained", tmp_path, [judge.name])
    said = run_job("pretrained", job, judge.name)
    assert measure_distance(job, judge) < 1e-3
    assert {3, 6} <= list_evaluations(judge).keys()
    assert list_evaluations(job) == pytest.approx(list_evaluations(judge), abs=1e-5)
    assert (job / "checkpoints/checkpoint-8/model.safetensors").exists()
    notes = [line for line in said.splitlines() if "note:" in line]
    (note,) = [note for note in notes if "is tested with" not in note]
    assert "reads its rank in pretrained.py line 38," in note  # for its log
