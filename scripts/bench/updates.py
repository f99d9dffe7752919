#!/usr/bin/env python3
"""Measures what a step of a large model costs beside its gradient, in Ringleader and in PyTorch.

    $(scripts/program-python.sh) scripts/bench/updates.py

The gradient of the measured network costs one pass over memory, so the rest of a step is the
trainer's: sums, checks, clipping and AdamW. That is how a step looks to a host whose GPU is fast.
PyTorch runs fused AdamW, and DistributedDataParallel over Gloo. Each worker has one thread for
arithmetic. The two trainings take turns, as in programs.py.

Memory is the proportional set size of all processes of a training, by worker and parameter.
"""

from __future__ import annotations

import argparse
import contextlib
import datetime
import json
import os
import pathlib
import runpy
import signal
import sys
import tempfile
import time
from collections.abc import Iterator

import page
from programs import ROOT, STAMPS, TURN, Training, find_family

WARM_STEPS = 10  # a program's first steps repeat a shard
PROGRAM = """
import torch

class Constant(torch.autograd.Function):
    @staticmethod
    def forward(ctx, slope, *layers):
        ctx.gradients = (None,) + (slope,) * len(layers)
        return slope.new_zeros(())

    @staticmethod
    def backward(ctx, _):
        return ctx.gradients

class Network(torch.nn.Module):
    def __init__(self, millions):
        super().__init__()
        self.register_buffer("slope", torch.linspace(-1e-3, 1e-3, 10**6))
        self.layers = torch.nn.ParameterList(torch.full((10**6,), 0.02) for _ in range(millions))

    def forward(self):
        return Constant.apply(self.slope, *self.layers)

def dataset(config):
    return torch.zeros(100_000)

def model(config):
    return Network(config["millions"])

def loss(model, batch):
    return model()
"""


def train_plainly(folder: pathlib.Path) -> None:
    """Trains the job with PyTorch alone. Under torchrun, processes share the shards."""
    import torch

    what = json.loads((folder / "job.yaml").read_text())["what"]
    program = runpy.run_path(str(folder / "program.py"))
    model, shards = program["model"](what["program"]["config"]), what["shards"]
    if "RANK" in os.environ:
        torch.distributed.init_process_group("gloo")
        shards //= torch.distributed.get_world_size()
        model = torch.nn.parallel.DistributedDataParallel(
            model, gradient_as_bucket_view=True, broadcast_buffers=False
        )
    optimizer = torch.optim.AdamW(model.parameters(), fused=True)
    for _ in range(what["steps"]):
        for shard in range(shards):
            model.require_backward_grad_sync = shard + 1 == shards
            program["loss"](model, None).backward()
        torch.nn.utils.clip_grad_norm_(model.parameters(), 1, foreach=True)
        optimizer.step()
        optimizer.zero_grad(set_to_none=False)


@contextlib.contextmanager
def train(ringleader: str | None, millions: int, workers: int, shards: int) -> Iterator[Training]:
    """Trains until the block ends: with Ringleader, or else with PyTorch alone."""
    with tempfile.TemporaryDirectory() as name:
        folder = pathlib.Path(name)
        folder.chmod(0o777)  # a worker that is root runs the program as another user
        (folder / "program.py").write_text(PROGRAM + STAMPS)
        (folder / "stamps").touch()
        (folder / "stamps").chmod(0o666)
        program = {"file": "program.py", "config": {"millions": millions}}
        what = {"program": program, "steps": 10_000, "shards": shards, "examples_per_shard": 1}
        deadlines = {"hang": "1m", "assemble": "5m"}
        how = {"python": sys.executable, "checkpoint": {"every": 0}, "deadlines": deadlines}
        (folder / "job.yaml").write_text(json.dumps({"what": what, "how": how}))
        if ringleader:
            command = [ringleader, "local", f"--job={name}/job.yaml", f"--dir={name}/run"]
            command += [f"--workers={workers}", "--lanes=1"]
        else:
            torchrun = ["-m", "torch.distributed.run", f"--nproc-per-node={workers}"]
            command = [sys.executable, *(torchrun if workers > 1 else []), __file__]
            command.append(f"--plain={name}")
        training = Training(folder, command, shards)
        try:
            yield training
        finally:
            training.send_signal(signal.SIGKILL)
            training.process.wait()


def read_memory(training: Training) -> int:
    """Returns the bytes of all processes of a training. Shared pages count once."""
    kib = 0
    for pid in find_family(training.process.pid):
        for line in pathlib.Path(f"/proc/{pid}/smaps_rollup").read_text().splitlines():
            if line.startswith("Pss:"):
                kib += int(line.split()[1])
    return kib * 1024


def measure_row(options: argparse.Namespace, workers: int, shards: int) -> str:
    """Returns a row of the table."""
    with contextlib.ExitStack() as stack:
        trainings = [
            stack.enter_context(train(trainer, options.millions, workers, shards))
            for trainer in (options.ringleader, None)
        ]
        while min(len(t.read_steps()) for t in trainings) < WARM_STEPS:
            time.sleep(0.2)
        for training in trainings:
            training.send_signal(signal.SIGSTOP)
        seconds = options.seconds * (1 + shards // 12)  # many shards make long steps
        for training in trainings * round(seconds / TURN):
            training.take_turn()
        ours, theirs = (t.median_step() for t in trainings)
        sizes = [read_memory(t) / workers / options.millions / 1e6 for t in trainings]
    return (
        f"| {workers} | {shards} | {ours:.2f} s | {theirs:.2f} s | {theirs / ours:.2f} "
        f"| {sizes[0]:.1f} | {sizes[1]:.1f} |"
    )


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--ringleader", default=str(ROOT / "bin" / "ringleader"))
    parser.add_argument("--millions", type=int, default=124, help="parameters of the network")
    parser.add_argument("--seconds", type=float, default=6, help="of each training")
    parser.add_argument("--out", default=str(ROOT / "docs" / "records" / "sums.md"))
    parser.add_argument("--plain", type=pathlib.Path, help=argparse.SUPPRESS)
    options = parser.parse_args()
    if options.plain:
        train_plainly(options.plain)
        return
    import torch

    lines = [
        f"Measured on {datetime.date.today()}: {page.machine()}; PyTorch {torch.__version__}. "
        f"{options.millions} million parameters, `exact32`; medians of the steps in {options.seconds:g} s or more.",
        "",
        "| workers | shards | step | PyTorch's | speed | bytes a parameter | PyTorch's |",
        "|---" * 7 + "|",
    ]
    for workers, shards in (1, 1), (1, 4), (2, 2), (2, 24):  # 24 shards are the default
        lines.append(measure_row(options, workers, shards))
        print(lines[-1], flush=True)
    page.write(options.out, "steps", "\n".join(lines))


if __name__ == "__main__":
    main()
