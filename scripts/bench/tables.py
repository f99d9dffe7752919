#!/usr/bin/env python3
"""Compares steps over large tables in Ringleader with PyTorch: time and memory.

    $(scripts/program-python.sh) scripts/bench/tables.py bin/ringleader [CASE...]

A step has 4,096 examples. One worker with one lane and a plain loop have one CPU. Two workers and
DistributedDataParallel over Gloo have two. Memory is what the machine has in anonymous and shared
pages beyond what it had before the run, so the machine must be idle.
"""

from __future__ import annotations

import json
import os
import pathlib
import re
import statistics
import subprocess
import sys
import tempfile
import time
from typing import NamedTuple

STEPS, EXAMPLES, SHARDS = 48, 4096, 8
FIRST = 16  # step that is timed: a new process checks one of the steps 8 to 15
PROGRAM = pathlib.Path(__file__).with_name("tables_program.py")


class Case(NamedTuple):
    rows: int
    width: int
    workers: int = 1
    joint: bool = False


CASES = {
    "small": Case(10_000, 32),
    "large": Case(4_000_000, 32),
    "huge": Case(40_000_000, 8),
    "two": Case(4_000_000, 32, workers=2),
    "joint": Case(10_000, 32, workers=2, joint=True),
}


def train_plain(case: Case, rank: int, folder: str) -> None:
    """Trains as one of the processes of PyTorch. Each computes the loss of its own users."""
    import tables_program as program
    import torch
    import torch.distributed.nn
    from torch.utils.data import default_collate

    torch.set_num_threads(1)
    config = {"rows": case.rows, "width": case.width}
    data, size = program.dataset(config), EXAMPLES // case.workers
    model: torch.nn.Module = program.model(config)
    if case.workers > 1:
        os.environ["GLOO_SOCKET_IFNAME"] = "lo"
        store = f"file://{folder}/store"
        torch.distributed.init_process_group("gloo", store, rank=rank, world_size=case.workers)
        model = torch.nn.parallel.DistributedDataParallel(model)
    optimizer = program.optimizer(model, config)
    for step in range(STEPS):
        first = (step * case.workers + rank) * size % len(data)
        batch = default_collate([data[i] for i in range(first, first + size)])
        if case.joint:
            users, items = program.encode(model, batch)
            items = torch.cat(torch.distributed.nn.all_gather(items.contiguous()))
            total = program.joint_loss(model, (users, items), rank * size)
        else:
            total = program.loss(model, batch)
        (total / size).backward()
        program.update(model, optimizer, step)
        model.zero_grad()
    if case.workers > 1:  # Gloo's threads can abort a process that exits with an open group
        torch.distributed.barrier()
        torch.distributed.destroy_process_group()


def read_memory() -> int:
    text = pathlib.Path("/proc/meminfo").read_text()
    return 1024 * sum(map(int, re.findall(r"^(?:AnonPages|Shmem): +(\d+)", text, re.MULTILINE)))


def run_watched(commands: list[list[str]], folder: str) -> tuple[str, list[tuple[float, int]]]:
    """Runs commands side by side. Returns their output, and the memory in use over time."""
    before, samples = read_memory(), []
    with tempfile.TemporaryFile("a+") as out:
        running = [subprocess.Popen(c, cwd=folder, stdout=out, stderr=out) for c in commands]
        while any(process.poll() is None for process in running):
            samples.append((time.monotonic(), read_memory() - before))
            time.sleep(0.1)
        out.seek(0)
        printed = out.read()
    if any(process.returncode for process in running):
        sys.exit(printed)
    return printed, samples


def summarize(printed: str, samples: list[tuple[float, int]]) -> list[float]:
    """Returns the median ms of a step, the GiB during these steps, and the GiB at the peak."""
    found = reversed(
        re.findall(r"update (\d+) at ([\d.]+)", printed)
    )  # a checked step prints twice
    at = {int(step): float(when) for step, when in found}
    step = statistics.median(at[s + 1] - at[s] for s in range(FIRST, STEPS - 2))
    steady = max(used for when, used in samples if at[FIRST] <= when <= at[STEPS - 2])
    return [1000 * step, steady / 2**30, max(used for _, used in samples) / 2**30]


def measure_plain(name: str, folder: str) -> list[float]:
    script = str(pathlib.Path(__file__).resolve())
    ranks = map(str, range(CASES[name].workers))
    commands = [[sys.executable, script, "--rank", rank, name, folder] for rank in ranks]
    return summarize(*run_watched(commands, folder))


def measure_ringleader(command: str, case: Case, folder: str) -> list[float]:
    source = PROGRAM.read_text() + ("\ndel loss\n" if case.joint else "")
    pathlib.Path(folder, "train.py").write_text(source)
    config = {"rows": case.rows, "width": case.width}
    what = {
        "program": {"file": "train.py", "config": config, "sparse": True},
        "optimizer": {"name": "program"},
        "shards": SHARDS,
        "examples_per_shard": EXAMPLES // SHARDS,
        "steps": STEPS,
    }
    deadlines = {"hang": "60s", "assemble": "5m"}
    how = {"python": sys.executable, "checkpoint": {"every": 0}, "deadlines": deadlines}
    pathlib.Path(folder, "job.yaml").write_text(json.dumps({"what": what, "how": how}))
    flags = ["--job", "job.yaml", "--dir", "run", "--lanes", "1", "--workers", str(case.workers)]
    samples = run_watched([[command, "local", *flags]], folder)[1]
    return summarize(run_watched([[command, "job", "logs", "run"]], folder)[0], samples)


def main() -> None:
    if sys.argv[1] == "--rank":
        train_plain(CASES[sys.argv[3]], int(sys.argv[2]), sys.argv[4])
        return
    command, cpus = os.path.abspath(sys.argv[1]), sorted(os.sched_getaffinity(0))
    print("| table | workers | speed | ms a step | GiB in ordinary steps | GiB at the peak |")
    print("|---" * 6 + "|")
    for name in sys.argv[2:] or CASES:
        case = CASES[name]
        os.sched_setaffinity(0, cpus[: case.workers])
        with tempfile.TemporaryDirectory() as folder:
            os.chmod(folder, 0o755)
            plain, own = measure_plain(name, folder), measure_ringleader(command, case, folder)
        label = f"{case.rows:,} rows of {case.width}{', with a joint loss' if case.joint else ''}"
        cells = [label, str(case.workers), f"**{plain[0] / own[0]:.2f}**"]
        cells += [f"{ours:.3g} ({theirs:.3g})" for ours, theirs in zip(own, plain, strict=True)]
        print("|", " | ".join(cells), "|", flush=True)


if __name__ == "__main__":
    main()
