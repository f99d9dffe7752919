"""Compares the two values of --ring-transport with Gloo. Prints a table, and writes it to
docs/internals/benchmarks.md. Needs root and torch.

    python transports.py [--ringleader BINARY] [--laps 3] [--out FILE]
"""

import argparse
import contextlib
import datetime
import importlib.metadata
import signal
import statistics
import sys
from pathlib import Path
from typing import NamedTuple

import between
import machines
import page
import wire
from machines import Limits


class Ring(NamedTuple):
    """A row of the table."""

    workers: int
    limits: Limits | None  # of each worker's own machine; None: all share one machine
    reduction: str = "exact32"

    def is_limited(self) -> bool:
        return self.limits is not None and self.limits.card > 0

    def describe(self) -> str:
        if self.limits is None:
            return f"{self.workers} workers on one machine"
        link = f"{self.limits.card} Mbit/s" if self.is_limited() else "unlimited link"
        return f"{self.workers} machines, {link}"


class Cost(NamedTuple):
    """The seconds of one all-reduce."""

    wall: float
    cpu: float  # of all processes


RINGS = [
    Ring(2, Limits(700)),
    Ring(3, Limits(700)),
    Ring(2, Limits(700), "exact24"),
    Ring(2, Limits()),
    Ring(2, None),
]


def measure_ring(binary: Path, ring: Ring, laps: int) -> list[Cost]:
    """Returns the median costs of Gloo, auto and grpc, which take turns."""
    ours = [str(binary), "bench", "allreduce", "--json=-", f"--codec={ring.reduction}"]
    commands = [
        [sys.executable, str(wire.HERE / "allreduce.py"), "--gloo"],
        [*ours, "--ring-transport=auto"],
        [*ours, "--ring-transport=grpc"],
    ]
    sizes = [f"--workers={ring.workers}"]
    sizes += ["--mib=16", "--rounds=7"] if ring.is_limited() else ["--mib=32", "--rounds=15"]
    with contextlib.ExitStack() as stack:
        if ring.limits is not None:
            names = stack.enter_context(machines.make(ring.workers, ring.limits))
            sizes += ["--namespaces", ",".join(names)]
        results = [
            [between.read_report(command + sizes)["rows"][0] for command in commands]
            for _ in range(laps)
        ]
    return [
        Cost(
            wall=statistics.median(row["median_s"] for row in rows),
            cpu=statistics.median(row["cpu_s"] for row in rows),
        )
        for rows in zip(*results, strict=True)
    ]


def format_row(ring: Ring, gloo: Cost, auto: Cost, grpc: Cost) -> list[str]:
    speeds = [f"{gloo.wall / ours.wall:.2f}" for ours in (auto, grpc)]
    cpu = f"{grpc.cpu / auto.cpu:.2f} ({grpc.cpu:.3f} s)"
    return [ring.describe(), f"`{ring.reduction}`", f"{gloo.wall:.3f} s", *speeds, cpu]


def main() -> None:
    parser = argparse.ArgumentParser()
    parser.add_argument("--ringleader", default=wire.ROOT / "bin/ringleader", type=Path)
    parser.add_argument("--laps", type=int, default=3, choices=range(1, 10))
    parser.add_argument("--out", default=wire.ROOT / "docs/internals/benchmarks.md")
    options = parser.parse_args()
    if not machines.are_possible():
        raise SystemExit("transports.py: network namespaces need root and iproute2")
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that the namespaces are removed
    titles = ["ring", "reduction", "Gloo", "`auto`", "`grpc`", "CPU time of `grpc` / `auto`"]
    lines = [wire.format_table(titles, [])]
    print(lines[0], flush=True)
    for ring in RINGS:
        costs = measure_ring(options.ringleader.resolve(), ring, options.laps)
        lines.append(f"| {' | '.join(format_row(ring, *costs))} |")
        print(lines[-1], flush=True)
    torch = importlib.metadata.version("torch")
    method = f"Measured on {datetime.date.today()}: {page.machine()}; PyTorch {torch}."
    method += f" Medians of {options.laps} interleaved laps."
    page.write(options.out, "transports", "\n".join([method, "", *lines]))


if __name__ == "__main__":
    main()
