"""Measures what the arithmetic of what.program.host: portable costs on this machine.

    $(scripts/program-python.sh) scripts/bench/host.py bin/ringleader

This file is also the program that is measured: its dataset times each workload while a job loads it.
"""

from __future__ import annotations

import json
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

import numpy as np
import torch
from torch import nn
from torch.nn import functional

ROUNDS = 15
SETTINGS = {"none": "what.seed=1", "isa": "what.isa=avx2", "portable": "what.program.host=portable"}


def prepare_images() -> Callable[[], object]:
    images = torch.randint(256, (8, 3, 375, 500), dtype=torch.uint8)
    return lambda: (
        functional.interpolate(images / 255, (224, 224), mode="bilinear", antialias=True) * 4 - 2
    )


def prepare_audio() -> Callable[[], object]:
    waves = torch.randn(8, 160_000)
    filters = torch.rand(80, 201)
    window = torch.hann_window(400)

    def compute_log_mel() -> torch.Tensor:
        power = torch.stft(waves, 400, 160, window=window, return_complex=True).abs().square()
        return (filters @ power).log10()

    return compute_log_mel


def prepare_table() -> Callable[[], object]:
    counts = np.random.default_rng(1).integers(10**6, size=(20_000, 40)).astype(np.float32)

    def standardize_logarithms() -> object:
        logarithms = np.log1p(counts)
        return (logarithms - logarithms.mean(0)) / logarithms.std(0)

    return standardize_logarithms


def prepare_training() -> Callable[[], object]:
    layer = nn.TransformerEncoderLayer(256, 4, 1024, dropout=0, batch_first=True)
    tokens = torch.randn(4, 128, 256)
    return lambda: layer(tokens).square().sum().backward()


def measure_seconds(work: Callable[[], object]) -> float:
    began = time.process_time()
    work()
    return time.process_time() - began


def dataset(config: dict[str, str]) -> torch.Tensor:
    result = Path(config["result"])
    if not result.exists():  # the worker loads the program again
        seconds = {}
        for prepare in prepare_images, prepare_audio, prepare_table, prepare_training:
            work = prepare()
            name = prepare.__name__.removeprefix("prepare_")
            seconds[name] = min(measure_seconds(work) for _ in range(ROUNDS))
        result.write_text(json.dumps(seconds))
    return torch.ones(8, 1)


def model(config: dict[str, str]) -> nn.Module:
    torch.manual_seed(0)
    return nn.Linear(1, 1)


def loss(model: nn.Module, batch: torch.Tensor) -> torch.Tensor:
    return torch.sum(model(batch))


def measure_setting(binary: str, setting: str, folder: Path) -> dict[str, float]:
    result = folder / "result.json"
    program = {"file": __file__, "config": {"result": str(result)}}
    how = {"python": sys.executable, "deadlines": {"hang": "1m", "assemble": "5m"}}
    job = folder / "job.yaml"
    job.write_text(json.dumps({"what": {"program": program, "steps": 1, "shards": 1}, "how": how}))
    command = [binary, "local", str(job), "--dir", str(folder / "run"), "--set", setting]
    subprocess.run(command, check=True, stdout=sys.stderr)
    return dict(json.loads(result.read_text()))


if __name__ == "__main__":
    for label, assignment in SETTINGS.items():
        with tempfile.TemporaryDirectory() as temporary:
            times = measure_setting(sys.argv[1], assignment, Path(temporary))
        print(label, *(f"{name} {1000 * value:.1f} ms" for name, value in times.items()), sep="\t")
