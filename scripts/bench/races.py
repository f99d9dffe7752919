"""The programs of the benchmark, and how Ringleader and PyTorch alone each start one."""

from __future__ import annotations

import contextlib
import json
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any, NamedTuple

from page import HERE, ROOT
from plain import Setting
from turns import Training, add_stamps


class Race(NamedTuple):
    """A program, and how it is measured."""

    file: Path
    examples: int  # of a step
    warm_steps: int
    config: dict[str, Any] = {}  # noqa: RUF012
    has_large_gradient: bool = False  # so that it matters whether zero_grad frees it
    device: str = "cpu"

    def count_cpus(self, workers: int) -> int | None:
        return workers if self.device == "cpu" else None


FOLDER = HERE / "race"
CLICKS = {"folder": "clicks", "rows": 1_000_000, "width": 16}
MODELS = {
    "gpt": Race(FOLDER / "gpt.py", 32, 2),
    "resnet": Race(FOLDER / "resnet.py", 64, 3),
    "clicks": Race(ROOT / "examples/programs/clicks.py", 4096, 17, CLICKS),
    "deepfm": Race(FOLDER / "deepfm.py", 4096, 3, has_large_gradient=True),
}
# These compute almost nothing, so their steps consist of the overhead.
STRESS_PROGRAMS = {
    "tiny": Race(FOLDER / "tiny.py", 64, 130),
    "wide": Race(FOLDER / "wide.py", 64, 3, {"millions": 30}, has_large_gradient=True),
    "large": Race(FOLDER / "wide.py", 64, 3, {"millions": 124}, has_large_gradient=True),
}
RACES = MODELS | STRESS_PROGRAMS


def prepare_folder(stack: contextlib.ExitStack, race: Race) -> Path:
    folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
    (folder / "program.py").write_text(add_stamps(race.file.read_text(), folder))
    if "folder" in race.config:  # the program writes its log
        subprocess.run([sys.executable, race.file, folder / race.config["folder"]], check=True)
    return folder


def start_pytorch(
    stack: contextlib.ExitStack, race: Race, workers: int, shards: int, *, keeps_gradients: bool
) -> Training:
    """Starts PyTorch alone, which splits a step into as many batches as there are shards."""
    folder = prepare_folder(stack, race)
    setting = Setting(
        config=race.config,
        processes=workers,
        batches=shards // workers,
        examples=race.examples // shards,
        keeps_gradients=keeps_gradients,
        device=race.device,
    )
    (folder / "plain.json").write_text(json.dumps(setting._asdict()))
    command = [sys.executable, str(HERE / "plain.py"), str(folder)]
    training = Training(folder, command, race.count_cpus(workers))
    stack.callback(training.end)
    return training


def start_ringleader(
    stack: contextlib.ExitStack, ringleader: str, race: Race, workers: int, shards: int
) -> Training:
    folder = prepare_folder(stack, race)
    init = [ringleader, "job", "init", "program.py"]
    text = subprocess.run(init, cwd=folder, check=True, capture_output=True).stdout
    (folder / "job.yaml").write_bytes(text)
    settings = {
        **{f"what.program.config.{key}": value for key, value in race.config.items()},
        **({"what.program.columns": "true", "what.epochs": 0} if "folder" in race.config else {}),
        "what.steps": 1_000_000,
        "what.shards": shards,
        "what.examples_per_shard": race.examples // shards,
        "how.evaluate.every": 0,
        "how.python": sys.executable,
        "how.device": race.device,
        "how.deadlines.hang": "1m",
        "how.deadlines.assemble": "5m",
    }
    command = [ringleader, "local", "job.yaml", "--dir=run", f"--workers={workers}"]
    command += ["--lanes=1"] if race.device == "cpu" else []
    command += (f"--set={field}={value}" for field, value in settings.items())
    training = Training(folder, command, race.count_cpus(workers))
    stack.callback(training.end)
    return training
