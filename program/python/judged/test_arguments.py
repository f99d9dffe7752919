"""On two processes, each argument of the libraries agrees with torchrun, is named, or is refused."""

from __future__ import annotations

import functools
import importlib
import inspect
from collections.abc import Callable
from pathlib import Path

import pytest
from judge import SCRIPTS, measure_distance, run_job, run_torchrun

LIGHTNING, TRANSFORMERS = "lightning_arguments", "transformers_arguments"
# The largest distances, as shares of the trained way. bfloat16 has 8 bits.
FLOAT32, BFLOAT16 = 1e-4, 2**-7
AGREEING = {
    LIGHTNING: dict.fromkeys(("workers", "batch_sampler", "unbatched", "overfit"), FLOAT32)
    | {"sampler": BFLOAT16},
    TRANSFORMERS: dict.fromkeys(("usual", "rare", "grouped"), FLOAT32) | {"own_parts": BFLOAT16},
}
REFUSED = {
    (LIGHTNING, "refused"): "max_time sync_batchnorm use_distributed_sampler "
    "reload_dataloaders_every_n_epochs",
    (TRANSFORMERS, "refused"): "average_tokens_across_devices auto_find_batch_size fp16 "
    "fp16_full_eval optim_target_modules debug accelerator_config",
    (TRANSFORMERS, "refused_bf16"): "bf16_full_eval",
}
NOT_RUN = {
    "uploads": "model_registry push_to_hub hub_token hub_private_repo hub_model_id hub_strategy "
    "hub_always_push hub_revision trackio_space_id trackio_bucket_id trackio_static_space_id",
    "needs a GPU": "pin_memory_device tf32 use_liger_kernel liger_kernel_config fsdp fsdp_config "
    "deepspeed parallelism_config",
}


@pytest.fixture(scope="module")
def find_judged(tmp_path_factory: pytest.TempPathFactory) -> Callable[[str], Path]:
    @functools.cache
    def train(script: str) -> Path:
        folder = tmp_path_factory.mktemp(script)
        run_torchrun(script, folder, list(AGREEING[script]))
        return folder

    return train


def test_each_argument_has_a_variant(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.syspath_prepend(SCRIPTS)
    fit, train = map(importlib.import_module, AGREEING)
    tables = {
        LIGHTNING: (fit.list_variants(tmp_path), fit.data.DataLoader, fit.pl.Trainer),
        TRANSFORMERS: (
            train.list_variants(tmp_path, train.build_model()),
            *(train.TrainingArguments, train.Trainer),
        ),
    }
    listed = " ".join(NOT_RUN.values()).split()
    for script, (variants, *kinds) in tables.items():
        assert all(v in (*AGREEING[script], "named") or (script, v) in REFUSED for v in variants)
        for at, kind in enumerate(kinds):
            names = inspect.signature(kind).parameters.keys()
            assert not names - {"args", *listed, *(n for v in variants.values() for n in v[at])}
            print(f" {kind.__name__}: {len(names)} arguments; not run: {sorted(names & listed)}")


@pytest.mark.parametrize(("script", "variant"), [(s, v) for s in AGREEING for v in AGREEING[s]])
def test_agrees(
    script: str, variant: str, tmp_path: Path, find_judged: Callable[[str], Path]
) -> None:
    run_job(script, tmp_path, variant)
    assert measure_distance(tmp_path, find_judged(script) / variant) < AGREEING[script][variant]


def test_is_named(tmp_path: Path) -> None:
    said = run_job(TRANSFORMERS, tmp_path, "named")
    for note in "torch_compile", "random numbers in a training step", "7 examples left":
        assert note in said


@pytest.mark.parametrize(("script", "variant"), REFUSED)
def test_is_refused(script: str, variant: str, tmp_path: Path) -> None:
    said = run_job(script, tmp_path, variant, code=3)
    assert "Traceback" not in said
    for name in REFUSED[script, variant].split():
        assert f" {name} (" in said
