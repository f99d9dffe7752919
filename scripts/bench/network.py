"""Compares steps and all-reduces with DistributedDataParallel and Gloo, on simulated machines.

    make bench-network

It needs torch and gcc, and root for all rows but that of one machine. Only a complete table goes
to the manual.
"""

import argparse
import contextlib
import json
import signal
import statistics
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

import machines
import network_steps
import page
from machines import Limits

TITLES = ["what", "Mbit/s", "peer", "speed", "with other settings"]
GLOO_CONNECTIONS = (1, 8)  # its default, and as many as Ringleader opens

# The flags of `ringleader bench allreduce`, by the name of the setting in the table.
DEFAULT = ["--codec=exact32"]
SETTINGS = {
    "`exact16`": ["--codec=exact16"],
    "`exact24`": ["--codec=exact24"],
    "`exact64`": ["--codec=exact64"],
    "`grpc`": [*DEFAULT, "--ring-transport=grpc"],
    "unencrypted": [*DEFAULT, "--path=plain"],
}


class Ring(NamedTuple):
    """A row that times an all-reduce."""

    limits: Limits | None  # of each of two machines; None: all workers share this machine
    settings: tuple[str, ...] = ()  # that are measured besides the default
    workers: int = 2

    def is_limited(self) -> bool:
        return self.limits is not None and self.limits.card > 0

    def describe(self) -> list[str]:
        """Returns the first two cells of the row."""
        if self.limits is None:
            return ["all-reduce, one machine", "shared memory"]
        title = (
            "all-reduce" if self.workers == 2 else f"all-reduce, 2 x {self.workers // 2} workers"
        )
        return [title, self.limits.describe()]

    def list_sizes(self) -> list[str]:
        """A link adapts to its flows every 100 ms, so a fast one needs many rounds to settle."""
        sizes = ["--mib=16", "--rounds=7"] if self.is_limited() else ["--mib=32", "--rounds=30"]
        return [f"--workers={self.workers}", *sizes]


RINGS = {
    "gigabit": Ring(Limits(1000), tuple(SETTINGS)),
    "unlimited": Ring(Limits(), tuple(SETTINGS)),
    "capped": Ring(Limits(2500, 500)),
    "slow-flow": Ring(Limits(500, 100, 10)),
    "eight-workers": Ring(Limits(500), ("`exact24`",), workers=8),
    "one-machine": Ring(None, ("`exact64`", "`grpc`")),
}


def format_speeds(peer: str, theirs: float, default: float, others: dict[str, float]) -> list[str]:
    """Returns the last three cells of a row, from the seconds of each side."""
    speeds = [f"{setting} {theirs / seconds:.2f}" for setting, seconds in others.items()]
    return [f"{peer}: {theirs:.3f} s", f"{theirs / default:.2f}", ", ".join(speeds)]


def list_gloo_commands(ring: Ring, cubic: Path) -> list[list[str]]:
    """Returns a command for each setting of Gloo that can be its fastest."""
    gloo = [sys.executable, str(page.HERE / "gloo.py")]
    if ring.limits is None:  # simulated machines always use cubic
        return [gloo, ["env", f"LD_PRELOAD={cubic}", *gloo]]
    counts = GLOO_CONNECTIONS[1:] if ring.limits.flow else GLOO_CONNECTIONS
    return [[*gloo, f"--connections={count}"] for count in counts]


def time_allreduce(ring: Ring, command: list[str]) -> float:
    """Returns the median seconds. Each command gets new machines, and so a slow flow of its own."""
    flags = ring.list_sizes()
    with contextlib.ExitStack() as stack:
        if ring.limits is not None:
            names = stack.enter_context(machines.make(2, ring.limits))
            places = sorted(names * (ring.workers // 2))
            flags.append(f"--namespaces={','.join(places)}")
        text = subprocess.check_output([*command, *flags], text=True)
    report = json.loads(text[text.index("{") :])
    return float(report["rows"][0]["median_s"])


def measure_ring(binary: Path, ring: Ring, laps: int, cubic: Path) -> list[str]:
    """Returns a row. All commands take turns, so that a drift of the machine affects each."""
    bench = [str(binary), "bench", "allreduce", "--json=-"]
    ours = [bench + DEFAULT, *(bench + SETTINGS[setting] for setting in ring.settings)]
    commands = ours + list_gloo_commands(ring, cubic)
    # Where the link sets the pace, all laps are alike.
    turns = range(1 if ring.is_limited() else laps)
    results = [[time_allreduce(ring, command) for command in commands] for _ in turns]
    medians = [statistics.median(times) for times in zip(*results, strict=True)]
    others = dict(zip(ring.settings, medians[1 : len(ours)], strict=True))
    gloo = min(medians[len(ours) :])
    return ring.describe() + format_speeds("Gloo", gloo, medians[0], others)


def measure_steps(binary: Path) -> Iterator[list[str]]:
    """Yields the rows of whole steps on two machines."""
    limits = Limits(1000)
    with machines.make(2, limits) as places:

        def time_ddp(micro_batches: int) -> float:
            return min(
                network_steps.time_pytorch(places, micro_batches, connections)
                for connections in GLOO_CONNECTIONS
            )

        def time_ours(shards: int) -> tuple[float, dict[str, float]]:
            default = network_steps.time_ringleader(binary, places, shards, "exact32")
            narrow = network_steps.time_ringleader(binary, places, shards, "exact24")
            return default, {"`exact24`": narrow}

        one_batch = time_ddp(1)
        two_shards = time_ours(2)
        eight_shards = time_ours(8)
        equal_batches = time_ddp(4)
    for title, peer, theirs, ours in [
        ("step, 2 shards", "DDP, one batch", one_batch, two_shards),
        ("step, 8 shards", "DDP, equal micro-batches", equal_batches, eight_shards),
        ("step, 8 shards", "DDP, one batch", one_batch, eight_shards),
    ]:
        yield [title, limits.describe(), *format_speeds(peer, theirs, *ours)]


def measure_rows(binary: Path, parts: list[str], laps: int) -> Iterator[list[str]]:
    with tempfile.TemporaryDirectory() as folder:
        cubic = Path(folder, "cubic.so")
        source = page.HERE / "cubic.c"
        subprocess.run(["gcc", "-O2", "-shared", "-fPIC", "-o", cubic, source, "-ldl"], check=True)
        for part in parts:
            if part == "steps":
                yield from measure_steps(binary)
            else:
                yield measure_ring(binary, RINGS[part], laps, cubic)


def main() -> None:
    everything = ["steps", *RINGS]
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--ringleader", default=page.ROOT / "bin/ringleader", type=Path)
    parser.add_argument("--only", action="append", choices=everything, help="writes no page")
    parser.add_argument("--laps", type=int, default=3, choices=range(1, 10))
    parser.add_argument("--out", default=page.BENCHMARKS)
    options = parser.parse_args()
    parts = options.only or everything
    if not machines.are_possible():
        print("network.py: simulated machines need root and iproute2", file=sys.stderr)
        parts = ["one-machine"]
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that the namespaces are removed
    binary = options.ringleader.resolve()
    rows = []
    print(page.format_table(TITLES, []), flush=True)
    for row in measure_rows(binary, parts, options.laps):
        print(page.format_row(row), flush=True)
        rows.append(row)
    if parts == everything:
        table = page.format_table(TITLES, rows)
        page.write(options.out, "network", f"{page.describe_run(binary)}\n\n{table}")


if __name__ == "__main__":
    main()
