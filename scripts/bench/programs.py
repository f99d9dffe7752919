#!/usr/bin/env python3
"""Races programs on Ringleader against a plain PyTorch loop, and against DistributedDataParallel.

    make bench-programs

All have the same global batch and the same optimizer, and a CPU and a thread for each process.
Ringleader's job is that of `ringleader job init`. PyTorch computes its share of a step as one
batch, and also in batches of the size of a shard. Without options, the table goes to the manual.
With --gpus N, each process has a GPU and all CPUs, and DistributedDataParallel uses NCCL.
"""

from __future__ import annotations

import argparse
import contextlib
import datetime
import importlib.metadata
import json
import math
import pathlib
import signal
import subprocess
import sys
import tempfile
from typing import Any, NamedTuple

import page
from plain import Setting
from turns import STAMPS, TURN, Training

HERE = pathlib.Path(__file__).resolve().parent
ROOT = HERE.parents[1]
SHARDS = 8  # as job init writes without --workers


class Race(NamedTuple):
    file: pathlib.Path
    examples: int  # of a step
    warm_steps: int
    seconds: float  # of each training's turns
    config: dict[str, Any] = {}  # noqa: RUF012
    keeps_gradients: bool = False  # with one batch, which is then PyTorch's best
    device: str = "cpu"

    def count_cpus(self, workers: int) -> int | None:
        return workers if self.device == "cpu" else None


RACES = {
    "gpt": Race(HERE / "race" / "gpt.py", 32, 2, 16),
    "wide": Race(HERE / "race" / "wide.py", 64, 3, 5, {"millions": 30}, keeps_gradients=True),
    "clicks": Race(
        ROOT / "examples" / "programs" / "clicks.py",
        *(4096, 17, 3),
        {"folder": "clicks", "rows": 1_000_000, "width": 16},
    ),
    "tiny": Race(HERE / "race" / "tiny.py", 64, 130, 2),
    "deepfm": Race(HERE / "race" / "deepfm.py", 4096, 3, 5),
    # for the memory of a parameter
    "large": Race(HERE / "race" / "wide.py", 64, 3, 8, {"millions": 124}, keeps_gradients=True),
}

HEAD = """\
| program | workers | shards | step, ms | relative to one batch | relative to the same batches | first step, s | PyTorch's | GB | PyTorch's |
|---|---|---|---|---|---|---|---|---|---|"""
SUMMARY_HEAD = """\
Geometric means over the programs:

| workers | shards | relative to one batch | relative to the same batches |
|---|---|---|---|"""


def prepare_folder(stack: contextlib.ExitStack, race: Race) -> pathlib.Path:
    folder = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory()))
    (folder / "program.py").write_text(race.file.read_text() + STAMPS)
    if "folder" in race.config:  # the program writes its log
        subprocess.run([sys.executable, race.file, folder / race.config["folder"]], check=True)
    return folder


def start_pytorch(stack: contextlib.ExitStack, race: Race, workers: int, shards: int) -> Training:
    folder, batches = prepare_folder(stack, race), shards // workers
    keeps = race.keeps_gradients and batches == 1
    setting = Setting(race.config, workers, batches, race.examples // shards, keeps, race.device)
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


def run_race(ringleader: str, name: str, workers: int, device: str) -> list[str]:
    """Returns rows of the table. The trainings start one after the other, to time their starts."""
    race, ours, theirs, starts = RACES[name]._replace(device=device), {}, {}, {}
    with contextlib.ExitStack() as stack:
        for shards in sorted({workers, SHARDS}):
            theirs[shards] = peer = start_pytorch(stack, race, workers, shards)
            starts[peer] = peer.await_step(1)
            peer.await_step(race.warm_steps)
            peer.send_signal(signal.SIGSTOP)
        # A worker that is stopped for long would lose its lease. So only the first starts alone.
        for shards in sorted({SHARDS, workers} - {1}, reverse=True):
            ours[shards] = training = start_ringleader(stack, ringleader, race, workers, shards)
            starts[training] = training.await_step(1)
            training.await_step(race.warm_steps)
        trainings = [*ours.values(), *theirs.values()]
        for training in ours.values():
            training.send_signal(signal.SIGSTOP)
        for training in trainings * round(race.seconds / TURN):
            training.take_turn()
        rows, whole = [], theirs[workers]
        for shards, training in sorted(ours.items()):
            step = training.median_step()
            cells = [name, workers, shards, f"{1000 * step:.1f}"]
            cells += (f"{peer.median_step() / step:.2f}" for peer in (whole, theirs[shards]))
            cells += (f"{starts[t]:.1f}" if shards == SHARDS else "" for t in (training, whole))
            cells += (f"{t.measure_memory() / 1e9:.2f}" for t in (training, whole))
            rows.append(f"| {' | '.join(map(str, cells))} |")
    return rows


def summarize_rows(rows: list[str]) -> str:
    """Returns a table of the geometric means over the programs, for both baselines."""
    speeds: dict[tuple[int, int], list[tuple[float, float]]] = {}
    for row in "\n".join(rows).splitlines():
        _, workers, shards, _, one_batch, same_batches, *_ = row.strip("|").split("|")
        setting = (int(workers), int(shards))
        speeds.setdefault(setting, []).append((float(one_batch), float(same_batches)))
    lines = [SUMMARY_HEAD]
    for setting, pairs in sorted(speeds.items()):
        means = (math.prod(column) ** (1 / len(column)) for column in zip(*pairs, strict=True))
        cells = [*map(str, setting), *(f"{mean:.2f}" for mean in means)]
        lines.append(f"| {' | '.join(cells)} |")
    return "\n".join(lines)


def main() -> None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--ringleader", default=str(ROOT / "bin" / "ringleader"))
    parser.add_argument("--only", action="append", metavar="PROGRAM:WORKERS", help="as in wide:2")
    parser.add_argument("--gpus", type=int, choices=(1, 2, 4, 8), help="race on 1 and on N GPUs")
    options = parser.parse_args()
    device, gangs = ("cuda", sorted({1, options.gpus})) if options.gpus else ("cpu", [1, 2])
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # ends the trainings
    ringleader, rows = str(pathlib.Path(options.ringleader).resolve()), [HEAD]
    print(HEAD)
    for entry in options.only or [f"{name}:{workers}" for name in RACES for workers in gangs]:
        name, workers = entry.split(":")
        rows.append("\n".join(run_race(ringleader, name, int(workers), device)))
        print(rows[-1], flush=True)
    rows.append("\n" + summarize_rows(rows[1:]))
    print(rows[-1])
    if not options.only and not options.gpus:
        torch = importlib.metadata.version("torch")
        measured = f"Measured on {datetime.date.today()}: {page.machine()}; PyTorch {torch}."
        page.write(ROOT / "docs/internals/benchmarks.md", "race", "\n".join([measured, "", *rows]))


if __name__ == "__main__":
    main()
