#!/usr/bin/env python3
"""Races programs on Ringleader against a plain PyTorch loop, and against DistributedDataParallel.

    make bench-programs

All have the same global batch and the same optimizer, and a CPU and a thread for each process.
Ringleader's job is that of `ringleader job init`. PyTorch computes its share of a step in batches
of the size of a shard, and also as one batch. Without options, the tables go to the manual.
With --gpus N, each process has a GPU and all CPUs, and DistributedDataParallel uses NCCL.
"""

from __future__ import annotations

import argparse
import contextlib
import signal
import sys
from pathlib import Path
from typing import NamedTuple

import page
from races import RACES, Race, start_pytorch, start_ringleader
from turns import Training, take_turns

SHARDS = 8  # as job init writes without --workers
TIMED_STEPS = 10  # the fewest of each training in a race
HEAT_STEPS = 3  # the fewest with which PyTorch's faster setting is chosen

STEP_TITLES = ["program", "workers", "step, ms", "equal micro-batches", "one large batch"]
MEMORY_TITLES = ["program", "one worker", "plain loop", "two workers", "DDP"]


class Entry(NamedTuple):
    """A race of one program on a gang."""

    program: str
    workers: int
    shards: int = SHARDS


class Result(NamedTuple):
    seconds: float  # of Ringleader's step
    equal_seconds: float  # of PyTorch's, with the same micro-batches
    whole_seconds: float  # of PyTorch's, with one batch in each process
    memory: int  # bytes of all of Ringleader's processes
    whole_memory: int  # of PyTorch's, with one batch in each process

    def format_speeds(self) -> list[str]:
        speeds = (theirs / self.seconds for theirs in (self.equal_seconds, self.whole_seconds))
        return [f"{1000 * self.seconds:.1f}", *(f"{speed:.2f}" for speed in speeds)]

    def format_memory(self) -> list[str]:
        return [f"{size / 1e9:.2f}" for size in (self.memory, self.whole_memory)]


def start_peer(stack: contextlib.ExitStack, race: Race, workers: int, shards: int) -> Training:
    """Returns PyTorch's training, warm and stopped, with the faster setting of zero_grad."""
    candidates = []
    for keeps in (False, True) if race.has_large_gradient else (False,):
        candidate = start_pytorch(stack, race, workers, shards, keeps_gradients=keeps)
        candidate.warm_up(race.warm_steps)
        candidates.append(candidate)
    if len(candidates) == 1:
        return candidates[0]
    take_turns(candidates, HEAT_STEPS)
    faster, slower = sorted(candidates, key=Training.median_step)
    slower.end()
    return faster


def run_race(ringleader: str, entry: Entry, device: str) -> Result:
    race = RACES[entry.program]._replace(device=device)
    with contextlib.ExitStack() as stack:
        peers = {
            shards: start_peer(stack, race, entry.workers, shards)
            for shards in {entry.shards, entry.workers}
        }
        # Ringleader starts last, because a worker that is stopped for long would lose its lease.
        ours = start_ringleader(stack, ringleader, race, entry.workers, entry.shards)
        ours.warm_up(race.warm_steps)
        take_turns([ours, *peers.values()], TIMED_STEPS)
        return Result(
            seconds=ours.median_step(),
            equal_seconds=peers[entry.shards].median_step(),
            whole_seconds=peers[entry.workers].median_step(),
            memory=ours.measure_memory(),
            whole_memory=peers[entry.workers].measure_memory(),
        )


def list_entries(gpus: int | None) -> list[Entry]:
    """Returns all races. GPUs also race with one shard each, which corresponds to DDP."""
    gangs = {(1, SHARDS), (gpus or 2, SHARDS)}
    if gpus and gpus > 1:
        gangs.add((gpus, gpus))
    return [Entry(program, *gang) for program in RACES for gang in sorted(gangs)]


def parse_entry(text: str) -> Entry:
    program, *numbers = text.split(":")
    if program not in RACES or len(numbers) not in (1, 2):
        raise argparse.ArgumentTypeError(f"expected one of {', '.join(RACES)}, as in wide:2")
    return Entry(program, *map(int, numbers))


def write_tables(out: Path, method: str, results: dict[Entry, Result]) -> None:
    steps = [[e.program, str(e.workers), *r.format_speeds()] for e, r in results.items()]
    timing = (
        f"Medians of at least {TIMED_STEPS} steps. PyTorch has Ringleader's settings of the C "
        "allocator and, for large gradients, the faster setting of `zero_grad`."
    )
    page.write(out, "race", f"{method} {timing}\n\n{page.format_table(STEP_TITLES, steps)}")
    rows = {entry.program: [entry.program] for entry in results}
    for entry, result in results.items():
        rows[entry.program] += result.format_memory()
    page.write(out, "memory", page.format_table(MEMORY_TITLES, list(rows.values())))


def main() -> None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--ringleader", default=page.ROOT / "bin/ringleader", type=Path)
    parser.add_argument(
        "--only", action="append", type=parse_entry, metavar="PROGRAM:WORKERS[:SHARDS]"
    )
    parser.add_argument("--gpus", type=int, choices=(1, 2, 4, 8), help="race on 1 and on N GPUs")
    parser.add_argument("--out", default=page.BENCHMARKS, type=Path)
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # ends the trainings
    ringleader = str(options.ringleader.resolve())
    device = "cuda" if options.gpus else "cpu"
    titles = [*STEP_TITLES[:2], "shards", *STEP_TITLES[2:], "GB", "PyTorch's"]
    print(page.format_table(titles, []), flush=True)
    results = {}
    for entry in options.only or list_entries(options.gpus):
        result = run_race(ringleader, entry, device)
        cells = [*map(str, entry), *result.format_speeds(), *result.format_memory()]
        print(page.format_row(cells), flush=True)
        results[entry] = result
    if not options.only and not options.gpus:
        write_tables(options.out, page.describe_run(ringleader), results)


if __name__ == "__main__":
    main()
