#!/usr/bin/env python3
"""Compares steps of a program in Ringleader with the same program in a plain PyTorch loop, and with
DistributedDataParallel over Gloo.

    $(scripts/program-python.sh) scripts/bench/programs.py --rounds 3

All of them have one thread for each process, the same batch and the same optimizer. They run in
turns, one process on one CPU, and two on two. A step's time is the median time between the first
calls of the program's loss in two steps. PyTorch computes its share of a step as one batch, and
also in batches of the size of a shard, whose gradients it accumulates.
"""

from __future__ import annotations

import argparse
import collections
import contextlib
import itertools
import json
import os
import pathlib
import runpy
import statistics
import subprocess
import sys
import tempfile

ROOT = pathlib.Path(__file__).resolve().parents[2]
STEPS, EXAMPLES = 45, 32
SIZES = {"characters": 200_000, "window": 64, "heads": 4, "dropout": 0.1}
NETWORKS = {"0.4 M": {"width": 128, "layers": 2}, "3.2 M": {"width": 256, "layers": 4}}

# The last lines of the measured program: each call of loss leaves its time.
STAMPS = """
import os, time
plain_loss = loss
stamps = os.open(os.path.join(os.path.dirname(__file__), "stamps"), os.O_WRONLY | os.O_CREAT | os.O_APPEND)

def loss(model, batch):
    os.write(stamps, b"%.6f\\n" % time.perf_counter())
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
    sampler, shards, no_sync = None, what["shards"], contextlib.nullcontext
    if "RANK" in os.environ:
        torch.distributed.init_process_group("gloo")
        shards //= torch.distributed.get_world_size()
        model = torch.nn.parallel.DistributedDataParallel(model)
        sampler, no_sync = DistributedSampler(data), model.no_sync
    batches = iter(DataLoader(data, what["examples_per_shard"], sampler is None, sampler))
    optimizer = torch.optim.AdamW(model.parameters(), lr=1e-3)
    for _ in range(STEPS):
        optimizer.zero_grad()
        for shard in range(shards):
            with no_sync() if shard + 1 < shards else contextlib.nullcontext():
                total, count = program["loss"](model, next(batches))
                (total / (count * shards)).backward()
        torch.nn.utils.clip_grad_norm_(model.parameters(), 1)
        optimizer.step()
        total.item()  # as a log of losses does


def measure(folder: pathlib.Path, command: list[str], cpus: str, calls: int) -> float:
    """Runs a command that trains the program. Returns the median seconds of a step with some calls."""
    stamps = folder / "stamps"
    stamps.unlink(missing_ok=True)
    environment = os.environ | {
        "OMP_NUM_THREADS": "1",
        "GOMAXPROCS": "1",
        "GLOO_SOCKET_IFNAME": "lo",
    }
    done = subprocess.run(
        ["taskset", "-c", cpus, *command],
        env=environment,
        capture_output=True,
        text=True,
        check=False,
    )
    if done.returncode:
        sys.exit(f"{' '.join(command)}:\n{done.stderr[-2000:]}")
    times = sorted(float(line) for line in stamps.read_text().split())[
        -calls * (STEPS - 5) :: calls
    ]
    return statistics.median(b - a for a, b in itertools.pairwise(times))


def measure_both(ringleader: str, network: str, workers: int, shards: int) -> tuple[float, float]:
    """Returns the seconds of a step in Ringleader and in PyTorch."""
    with tempfile.TemporaryDirectory() as name:
        folder = pathlib.Path(name)
        source = (ROOT / "examples" / "programs" / "chars.py").read_text()
        (folder / "program.py").write_text(source + STAMPS)
        what = {
            "program": {"file": "program.py", "config": SIZES | NETWORKS[network]},
            "steps": STEPS,
            "shards": shards,
            "examples_per_shard": EXAMPLES // shards,
        }
        how = {"python": sys.executable, "checkpoint": {"every": 0}, "deadlines": {"hang": "20s"}}
        (folder / "job.yaml").write_text(json.dumps({"what": what, "how": how}))
        ours = [ringleader, "local", f"--job={name}/job.yaml", f"--dir={name}/run"]
        torchrun = ["-m", "torch.distributed.run", "--nproc-per-node=2", "--master-addr=127.0.0.1"]
        theirs = [sys.executable, *(torchrun if workers > 1 else []), __file__, "--plain", name]
        cpus = f"0-{workers - 1}"
        return measure(folder, [*ours, f"--workers={workers}"], cpus, shards), measure(
            folder, theirs, cpus, shards
        )


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--ringleader", default=str(ROOT / "bin" / "ringleader"))
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--plain", type=pathlib.Path, help=argparse.SUPPRESS)
    options = parser.parse_args()
    if options.plain:
        train_plainly(options.plain)
        return
    print(
        "| parameters | workers | shards | step, ms | beside one batch | beside the same batches |"
    )
    print("|---" * 6 + "|")
    for network, workers in itertools.product(NETWORKS, [1, 2]):
        ours, theirs = collections.defaultdict(list), collections.defaultdict(list)
        for _, shards in itertools.product(range(options.rounds), [workers, 8]):
            our, their = measure_both(options.ringleader, network, workers, shards)
            ours[shards].append(our)
            theirs[shards].append(their)
        for shards, times in ours.items():
            step = statistics.median(times)
            one, same = (step / statistics.median(theirs[n]) for n in (workers, shards))
            print(
                f"| {network} | {workers} | {shards} | {1000 * step:.0f} | {one:.2f} | {same:.2f} |",
                flush=True,
            )


main()
