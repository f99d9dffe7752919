"""Loads many trainings at once, and then times them one after the other.

A training calls programs/stamps.py at the beginning of each step, which makes it wait twice. It
waits in its first call until the GPU has memory for its warm-up. It waits again at its gate, the
first step that is left to its turn, with its activations freed. The turns begin when all trainings
are at their gates, so a timed training has the GPU and the processors to itself.
"""

import os
import shutil
import time
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

import page

from ongpu.bench import Bench
from ongpu.process import Failure, Process, find_step_seconds

PROGRAMS = Path(__file__).resolve().parent / "programs"
SECONDS = 1.5  # of a turn's timed steps
FEWEST_STEPS = 3
WARM_UP_SHARE = 0.55  # of the GPU's memory; contexts and the states of the models need the rest


class Turn(NamedTuple):
    """A measurement of a waiting training. Its name is also that of the folder with its stamps."""

    name: str
    gate: int
    skipped: int = 5  # steps after the gate, which refill the allocator's cache and the GPU's queue
    most_steps: int = 40
    # Goes on with the training after the timed steps, and gets the time of a step.
    sequel: Callable[[Process, "Stamps", float], None] | None = None


class Entry(NamedTuple):
    """A training, which runs in the folder of its name."""

    name: str
    command: list[str]
    gib: int  # roughly what its warm-up needs on the GPU, beside the model's state
    turns: list[Turn]


class Stamps:
    """Reads when the steps of a turn have begun."""

    def __init__(self, folder: Path) -> None:
        self.file = folder / "stamps"
        self.first: dict[int, float] = {}  # Ringleader calls loss several times for a step
        self.read_bytes = 0

    def has_step(self, step: int) -> bool:
        with open(self.file) as file:
            file.seek(self.read_bytes)
            for line in file.read().split("\n")[:-1]:
                self.first.setdefault(int(line.split()[0]), float(line.split()[1]))
                self.read_bytes += len(line) + 1
        return step in self.first

    def list_times(self, step: int) -> list[float]:
        """Returns the times from a step on."""
        self.has_step(step)
        times: list[float] = []
        while step + len(times) in self.first:
            times.append(self.first[step + len(times)])
        return times


def start_entry(bench: Bench, entry: Entry, *, waits: bool = True) -> Process:
    folder = bench.make_folder(entry.name)
    shutil.copy(PROGRAMS / "stamps.py", folder)
    for turn in entry.turns:
        (bench.make_folder(turn.name) / "stamps").touch()
        if waits:
            (bench.work / turn.name / f"gate-{turn.gate}").touch()
    first = bench.work / entry.turns[0].name
    if waits:
        (first / "hold").touch()
    variables = [f"STAMPS={first}"]
    if entry.command[1] == "-m":
        folders = [page.HERE, page.ROOT / "scripts/peers", os.environ.get("PYTHONPATH")]
        variables.append(f"PYTHONPATH={':'.join(str(f) for f in folders if f)}")
    return bench.start_process(entry.name, "env", *variables, *entry.command)


def bring_to_gates(bench: Bench, entries: list[Entry], limit: float) -> list[Entry]:
    """Returns the trainings that have reached their gates in time, and ends the others."""
    deadline = time.monotonic() + limit
    loading = {entry.name: entry for entry in entries}
    processes = {entry.name: start_entry(bench, entry) for entry in entries}
    stamps = {entry.name: Stamps(bench.work / entry.turns[0].name) for entry in entries}
    warming: dict[str, int] = {}  # GiB
    budget = WARM_UP_SHARE * bench.monitor.total_mib / 1024
    while loading:
        time.sleep(0.1)
        for name, entry in list(loading.items()):
            try:
                processes[name].check_running()
                is_at_gate = stamps[name].has_step(entry.turns[0].gate)
                if not is_at_gate and time.monotonic() > deadline:
                    calls = f"the steps {sorted(stamps[name].first)} have begun"
                    raise Failure(f"not ready within {limit:g} s; {calls}")
            except Failure as failure:
                bench.results.add_failure(name, str(failure))
                bench.end_process(name)
            else:
                fits = not warming or sum(warming.values()) + entry.gib <= budget
                if stamps[name].first and name not in warming and (fits or is_at_gate):
                    (bench.work / entry.turns[0].name / "hold").unlink()
                    warming[name] = entry.gib
                if not is_at_gate:
                    continue
                bench.results.print_progress(f"{name} is ready")
            del loading[name]
            warming.pop(name, None)
    return [entry for entry in entries if entry.name in bench.processes]


def take_turn(bench: Bench, process: Process, turn: Turn) -> None:
    folder = bench.work / turn.name
    stamps = Stamps(folder)
    first = turn.gate + turn.skipped

    def has_enough() -> bool:
        times = stamps.list_times(first)
        steps = len(times) - 1
        return steps >= turn.most_steps or (
            steps >= FEWEST_STEPS and times[-1] - times[0] > SECONDS
        )

    (folder / f"gate-{turn.gate}").unlink()
    process.wait_until(has_enough, bench.limit)
    times = stamps.list_times(first)[: turn.most_steps + 1]
    seconds = find_step_seconds(times)
    bench.results.add_measurement(
        turn.name,
        seconds,
        steps=len(times) - 1,
        mean=(times[-1] - times[0]) / (len(times) - 1),
        busy=bench.monitor.average_activity(times[0], times[-1]),
        all_processes_mib=bench.monitor.find_peak(times[0], time.monotonic()),
    )
    if turn.sequel:
        turn.sequel(process, stamps, seconds)
    (folder / "done").touch()


def time_in_turns(bench: Bench, entries: list[Entry], limit: float) -> None:
    for entry in bring_to_gates(bench, entries, limit):
        with bench.measure_alone(entry.name):
            for turn in entry.turns:
                take_turn(bench, bench.processes[entry.name], turn)
        # What remains in use belongs to the trainings that still wait.
        others = bench.monitor.read_memory()[1]
        for turn in entry.turns:
            if measurement := bench.results.measurements.get(turn.name):
                measurement["mib"] = max(0, measurement.pop("all_processes_mib") - others)
        bench.results.write_files()
