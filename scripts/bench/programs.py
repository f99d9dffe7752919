#!/usr/bin/env python3
"""Compares steps of a program in Ringleader with the same program in a plain PyTorch loop, and with
DistributedDataParallel over Gloo.

    $(scripts/program-python.sh) scripts/bench/programs.py

All of them have one thread for each process, the same batch and the same optimizer: one process on
one CPU, or two on two. PyTorch computes its share of a step as one batch, and also in batches of
the size of a shard, whose gradients it accumulates.

The speed of a shared machine drifts from second to second. So the trainings take short turns, and
all processes of the others are stopped meanwhile. A step's time is the median time between the
first calls of the program's loss in two steps, on a clock that runs in the training's own turns.
Processes of the same program differ by some percent, so each lap starts new ones.
"""

from __future__ import annotations

import argparse
import contextlib
import itertools
import json
import os
import pathlib
import runpy
import signal
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence

ROOT = pathlib.Path(__file__).resolve().parents[2]
WARM_STEPS = 6
TURN = 0.4  # seconds; three turns are shorter than the lease of a worker
SIZES = {"characters": 200_000, "window": 64, "heads": 4, "dropout": 0.1}
NETWORKS = {"0.4 M": {"width": 128, "layers": 2}, "3.2 M": {"width": 256, "layers": 4}}

# The last lines of the measured program: each call of loss leaves its time.
STAMPS = """
import os, time
plain_loss = loss
stamps = os.open(os.path.join(os.path.dirname(__file__), "stamps"), os.O_WRONLY | os.O_CREAT | os.O_APPEND)

def loss(model, batch):
    os.write(stamps, b"%.6f\\n" % time.monotonic())
    return plain_loss(model, batch)
"""


def train_plainly(folder: pathlib.Path) -> None:
    """Trains the job in a plain loop, a batch for each shard. Under torchrun, processes share them."""
    import torch
    from torch.utils.data import DataLoader, DistributedSampler

    what = json.loads((folder / "job.yaml").read_text())["what"]
    program, config = runpy.run_path(str(folder / "program.py")), what["program"]["config"]
    torch.set_num_threads(1)
    torch.manual_seed(1)
    data, model = program["dataset"](config), program["model"](config)
    sampler: DistributedSampler[object] | None = None
    no_sync: Callable[[], contextlib.AbstractContextManager[object]] = contextlib.nullcontext
    shards = what["shards"]
    if "RANK" in os.environ:
        torch.distributed.init_process_group("gloo")
        shards //= torch.distributed.get_world_size()
        model = torch.nn.parallel.DistributedDataParallel(model)
        sampler, no_sync = DistributedSampler(data), model.no_sync
    epoch = DataLoader(data, what["examples_per_shard"], sampler is None, sampler, drop_last=True)
    batches = itertools.chain.from_iterable(itertools.repeat(epoch))
    optimizer = torch.optim.AdamW(model.parameters(), lr=1e-3)
    for _ in range(what["steps"]):
        optimizer.zero_grad()
        for shard in range(shards):
            with no_sync() if shard + 1 < shards else contextlib.nullcontext():
                total, count = program["loss"](model, next(batches))
                (total / (count * shards)).backward()
        torch.nn.utils.clip_grad_norm_(model.parameters(), 1)
        optimizer.step()
        total.item()  # as a log of losses does


def find_family(root: int) -> list[int]:
    """Returns a process and its descendants."""
    parents = {}
    for file in pathlib.Path("/proc").glob("[0-9]*/stat"):
        with contextlib.suppress(OSError):  # the process has ended
            parents[int(file.parent.name)] = int(file.read_text().rpartition(")")[2].split()[1])
    family = [root]
    for member in family:
        family.extend(pid for pid, parent in parents.items() if parent == member)
    return family


class Training:
    """A running training whose program leaves its stamps in a folder."""

    def __init__(self, folder: pathlib.Path, command: list[str], shards: int) -> None:
        self.folder, self.shards = folder, shards
        self.turns: list[tuple[float, float]] = []  # when each began and ended
        self.family: list[int] = []
        (folder / "stamps").touch()
        settings = {"OMP_NUM_THREADS": "1", "GOMAXPROCS": "1", "GLOO_SOCKET_IFNAME": "lo"}
        with open(folder / "log", "wb") as log:
            self.process = subprocess.Popen(
                command, env=os.environ | settings, stdout=log, stderr=log
            )

    def read_steps(self) -> list[float]:
        """Returns a time of each step so far."""
        log = (self.folder / "log").read_text()
        if self.process.poll() is not None or "generation 2" in log:
            sys.exit(f"a training has ended or regrouped:\n{log[-2000:]}")
        return sorted(map(float, (self.folder / "stamps").read_text().split()))[:: self.shards]

    def send_signal(self, number: int) -> float:
        """Sends a signal to all processes of the training, and returns when that was."""
        if not self.turns:  # later searches would take time from the turns
            self.family = find_family(self.process.pid)
        sent = time.monotonic()
        for pid in self.family:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, number)
        return sent

    def take_turn(self) -> None:
        began = self.send_signal(signal.SIGCONT)
        time.sleep(TURN)
        self.turns.append((began, self.send_signal(signal.SIGSTOP)))

    def median_step(self) -> float:
        """Returns the seconds of a step, without the time between turns."""
        clock = [
            sum(min(at, ended) - began for began, ended in self.turns if began < at)
            for at in self.read_steps()
            if at > self.turns[0][0]
        ]
        return statistics.median(b - a for a, b in itertools.pairwise(clock))


@contextlib.contextmanager
def train(
    ringleader: str | None, network: str, workers: int, shards: int, examples: int
) -> Iterator[Training]:
    """Trains until the block ends: with Ringleader, or else with PyTorch alone."""
    with tempfile.TemporaryDirectory() as name:
        folder = pathlib.Path(name)
        source = (ROOT / "examples" / "programs" / "chars.py").read_text()
        (folder / "program.py").write_text(source + STAMPS)
        what = {
            "program": {"file": "program.py", "config": SIZES | NETWORKS[network]},
            "steps": 100_000,
            "shards": shards,
            "examples_per_shard": examples // shards,
        }
        deadlines = {"hang": "20s", "assemble": "5m"}
        how = {"python": sys.executable, "checkpoint": {"every": 0}, "deadlines": deadlines}
        (folder / "job.yaml").write_text(json.dumps({"what": what, "how": how}))
        if ringleader:
            command = [ringleader, "local", f"--job={name}/job.yaml", f"--dir={name}/run"]
            command.append(f"--workers={workers}")
        else:
            torchrun = ["-m", "torch.distributed.run", f"--nproc-per-node={workers}"]
            torchrun += ["--master-addr=127.0.0.1", f"--master-port={29500 + shards}"]
            command = [sys.executable, *(torchrun if workers > 1 else []), __file__]
            command.append(f"--plain={name}")
        training = Training(folder, ["taskset", "-c", f"0-{workers - 1}", *command], shards)
        try:
            yield training
        finally:
            training.send_signal(signal.SIGKILL)
            training.process.wait()


def measure_steps(options: argparse.Namespace, network: str, workers: int) -> list[float]:
    """Returns the seconds of a step: Ringleader's with few and with many shards, then PyTorch's."""
    with contextlib.ExitStack() as stack:
        trainings = [
            stack.enter_context(train(trainer, network, workers, shards, options.examples))
            for trainer in (options.ringleader, None)
            for shards in (workers, options.shards)
        ]
        while min(len(t.read_steps()) for t in trainings) < WARM_STEPS:
            time.sleep(1)
        for training in trainings:
            training.send_signal(signal.SIGSTOP)
        for training in trainings * round(options.seconds / TURN):
            training.take_turn()
        return [t.median_step() for t in trainings]


def format_ratios(ours: Sequence[float], theirs: Sequence[float]) -> str:
    """Returns the median of the laps' ratios, and their range."""
    ratios = [a / b for a, b in zip(ours, theirs, strict=True)]
    return f"{statistics.median(ratios):.2f} ({min(ratios):.2f}-{max(ratios):.2f})"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--ringleader", default=str(ROOT / "bin" / "ringleader"))
    parser.add_argument("--seconds", type=float, default=12, help="of each training in a lap")
    parser.add_argument("--laps", type=int, default=3, help="times that the trainings start anew")
    parser.add_argument("--network", action="append", choices=NETWORKS, help="default: all")
    parser.add_argument("--workers", action="append", type=int, choices=[1, 2], help="default: all")
    parser.add_argument("--shards", type=int, default=8, help="beside one for each worker")
    parser.add_argument("--examples", type=int, default=32, help="of a step")
    parser.add_argument("--plain", type=pathlib.Path, help=argparse.SUPPRESS)
    options = parser.parse_args()
    if options.plain:
        train_plainly(options.plain)
        return
    print(
        "| parameters | workers | shards | step, ms | beside one batch | beside the same batches |"
    )
    print("|---" * 6 + "|")
    for network, workers in itertools.product(
        options.network or NETWORKS, options.workers or [1, 2]
    ):
        laps = [measure_steps(options, network, workers) for _ in range(options.laps)]
        few, many, whole, accumulated = zip(*laps, strict=True)
        for shards, steps, peer in (workers, few, whole), (options.shards, many, accumulated):
            print(
                f"| {network} | {workers} | {shards} | {1000 * statistics.median(steps):.0f} "
                f"| {format_ratios(steps, whole)} | {format_ratios(steps, peer)} |",
                flush=True,
            )


if __name__ == "__main__":
    main()
