"""Compares exact32, exact24 and the last release with DistributedDataParallel and Gloo between two
machines. Prints a table, and writes it to docs/internals/benchmarks.md. Needs root and torch.

    python between.py [--before BINARY] [--ringleader BINARY] [--only steps|sums|recovery]
"""

import argparse
import datetime
import importlib.metadata
import json
import signal
import statistics
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any, NamedTuple

import machines
import page
import wire
from machines import Limits


class Side(NamedTuple):
    """A column of Ringleader."""

    binary: str
    reduction: str

    def describe(self) -> str:
        version = subprocess.check_output([self.binary, "version"], text=True).split()[1]
        return f"{version.partition('+')[0]}, `{self.reduction}`"


class Sum(NamedTuple):
    """A row that times an all-reduce."""

    title: str
    limits: Limits
    each: int = 1  # workers on a machine
    cores: int = 0  # that each worker is told to use. Such a row compares CPU time.

    def count_mib(self) -> int:
        return 16 if self.limits.card else 32

    def count_rounds(self) -> int:
        """A link adapts to its flows every 100 ms, so a fast one needs many sums to settle."""
        return 7 if self.limits.card else 30


SUMS = [
    Sum("all-reduce, 1 Gbit/s", Limits(1000)),
    Sum("CPU time of an all-reduce, 2 x 2 workers that see 8 cores", Limits(), each=2, cores=8),
    Sum("all-reduce, unlimited link", Limits()),
    Sum("all-reduce, 500 Mbit/s, flows capped at 100", Limits(500, 100)),
    Sum("all-reduce, 500 Mbit/s, 2 x 4 workers", Limits(500), each=4),
]


def read_report(command: list[str]) -> Any:
    text = subprocess.check_output(command, text=True)
    return json.loads(text[text.index("{") :])


def format_speeds(title: str, peer: str, theirs: float, ours: list[float]) -> list[str]:
    return [title, f"{peer}: {theirs:.3f} s", *(f"{theirs / seconds:.2f}" for seconds in ours)]


def measure_steps(sides: list[Side], _: int) -> Iterator[list[str]]:
    config = {"backward": 0.25, "first_is_last": False}
    with machines.make(2, Limits(1000)) as names:

        def time_ddp(micro_batches: int) -> float:
            split = config | {"micro_batches": micro_batches}
            return min(wire.time_step(None, names, 2, split, n)[0] for n in wire.GLOO_FLOWS)

        def time_ours(shards: int) -> list[float]:
            return [wire.time_step(b, names, shards, config, reduction=r)[0] for b, r in sides]

        ddp = time_ddp(1)
        yield format_speeds("step, 1 Gbit/s, one shard per worker", "DDP", ddp, time_ours(2))
        default = time_ours(8)
        yield format_speeds("step, 1 Gbit/s, the default of 8 shards", "DDP", ddp, default)
        yield format_speeds(
            "the same step", "DDP with the same micro-batches", time_ddp(4), default
        )


def measure_sum(case: Sum, sides: list[Side], laps: int) -> list[str]:
    cores = ["env", f"GOMAXPROCS={case.cores}"] if case.cores else []
    commands = [[*cores, b, "bench", "allreduce", "--json=-", f"--codec={r}"] for b, r in sides]
    gloo = [sys.executable, str(wire.HERE / "allreduce.py"), "--gloo"]
    peers = [[*gloo, f"--gloo-flows={n}"] for n in wire.list_gloo_flows(case.limits)]
    with machines.make(2, case.limits) as names:
        places = sorted(names * case.each)
        sizes = [f"--workers={len(places)}", f"--mib={case.count_mib()}"]
        sizes += [f"--rounds={case.count_rounds()}", "--namespaces", ",".join(places)]

        def take_turns(rivals: list[list[str]], turns: int) -> list[float]:
            key = "cpu_s" if case.cores else "median_s"
            found = [[read_report(c + sizes)["rows"][0][key] for c in rivals] for _ in range(turns)]
            return [statistics.median(times) for times in zip(*found, strict=True)]

        # Times vary far more where the CPUs set the pace than where the link does.
        ours = take_turns(commands, laps if case.limits.card else 2 * laps + 1)
        if case.cores:
            gigabytes = len(places) * case.count_mib() * 2**20 / 1e9
            return [case.title, "", *(f"{s / gigabytes:.2f} s/GB" for s in ours)]
        theirs = min(take_turns(peers, 1 if case.limits.card else laps))
    return format_speeds(case.title, "Gloo", theirs, ours)


def measure_sums(sides: list[Side], laps: int) -> Iterator[list[str]]:
    return (measure_sum(case, sides, laps) for case in SUMS)


def measure_recovery(sides: list[Side], laps: int) -> Iterator[list[str]]:
    bench, cells = ["bench", "recovery", "--fault=kill", f"--trials={2 * laps + 1}", "--json=-"], []
    for binary, reduction in sides:
        times = read_report([binary, *bench, f"--set=what.reduction={reduction}"])["samples_s"]
        cells.append(f"{statistics.median(times):.2f} s ({min(times):.2f} to {max(times):.2f})")
    yield ["recovery from a killed worker, on one machine", "", *cells]


def main() -> None:
    parts = {"steps": measure_steps, "sums": measure_sums, "recovery": measure_recovery}
    parser = argparse.ArgumentParser()
    parser.add_argument("--ringleader", default=wire.ROOT / "bin/ringleader", type=Path)
    parser.add_argument("--before", type=Path, help="a second binary, which adds a column")
    parser.add_argument("--only", action="append", choices=parts, help="prints, and writes no page")
    parser.add_argument("--laps", type=int, default=3, choices=range(1, 10))
    parser.add_argument("--out", default=wire.ROOT / "docs/internals/benchmarks.md")
    options = parser.parse_args()
    if not machines.are_possible():
        raise SystemExit("between.py: network namespaces need root and iproute2")
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that the namespaces are removed
    today = str(options.ringleader.resolve())
    sides = [Side(today, "exact32"), Side(today, "exact24")]
    if options.before:
        sides.insert(0, Side(str(options.before.resolve()), "exact32"))
    lines = [wire.format_table(["", "peer", *(side.describe() for side in sides)], [])]
    print(lines[0], flush=True)
    for part in options.only or parts:
        for row in parts[part](sides, options.laps):
            lines.append(f"| {' | '.join(row)} |")
            print(lines[-1], flush=True)
    if not options.only:
        torch = importlib.metadata.version("torch")
        method = f"Measured on {datetime.date.today()}: {page.machine()}; PyTorch {torch}."
        page.write(options.out, "two machines", "\n".join([method, "", *lines]))


if __name__ == "__main__":
    main()
