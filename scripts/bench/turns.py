"""Trainings that take turns.

The speed of a shared machine drifts from second to second. So the trainings take short turns, and
all processes of the others are stopped meanwhile. A step's time is the median time between the
first calls of the program's loss in two steps, on a clock that runs in the training's own turns.
"""

from __future__ import annotations

import contextlib
import itertools
import os
import pathlib
import signal
import statistics
import subprocess
import sys
import time

TURN = 0.4  # seconds; three turns are shorter than the lease of a worker
FEWEST_TURNS = 8  # of a race, so that short steps also meet several speeds of the machine

# The last lines of a measured program: each call of loss leaves its step and its time.
STAMPS = """
import os, time
plain_loss = loss
stamps = os.open({file!r}, os.O_WRONLY | os.O_CREAT | os.O_APPEND)

def loss(model, batch, step):
    os.write(stamps, b"%d %.6f\\n" % (step, time.monotonic()))
    return plain_loss(model, batch)
"""


def add_stamps(source: str, folder: pathlib.Path) -> str:
    """Returns the text of a program that leaves its stamps in a folder."""
    return source + STAMPS.format(file=str(folder / "stamps"))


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

    def __init__(self, folder: pathlib.Path, command: list[str], cpus: int | None) -> None:
        """cpus: how many the training may use; None: all."""
        self.folder, self.began = folder, time.monotonic()
        self.turns: list[tuple[float, float]] = []  # when each began and ended
        self.family: list[int] = []
        (folder / "stamps").touch()
        pinned = ["taskset", "-c", ",".join(map(str, sorted(os.sched_getaffinity(0))[:cpus]))]
        settings = os.environ | {"OMP_NUM_THREADS": "1", "GLOO_SOCKET_IFNAME": "lo"}
        with open(folder / "log", "wb") as log:
            self.process = subprocess.Popen(
                [*pinned, *command], cwd=folder, env=settings, stdout=log, stderr=log
            )

    def read_steps(self) -> list[float]:
        """Returns when each step has begun. The inspection also calls loss, for other steps."""
        log = (self.folder / "log").read_text()
        if (status := self.process.poll()) is not None:
            sys.exit(f"{self.process.args!r} has ended with status {status}:\n{log[-2000:]}")
        if "generation 2" in log:
            sys.exit(f"a training has regrouped:\n{log[-2000:]}")
        first: dict[int, float] = {}
        for line in (self.folder / "stamps").read_text().split("\n")[:-1]:
            step, at = line.split()
            first.setdefault(int(step), float(at))
        return [first[step] for step in itertools.takewhile(first.__contains__, itertools.count())]

    def warm_up(self, steps: int) -> None:
        """Waits until that many steps have ended, and stops the training."""
        while len(self.read_steps()) <= steps:
            time.sleep(0.3)
        self.send_signal(signal.SIGSTOP)

    def send_signal(self, number: int) -> float:
        """Sends a signal to all processes of the training, and returns when that was."""
        if not self.turns or number == signal.SIGKILL:  # a search would take time from a turn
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

    def list_step_seconds(self) -> list[float]:
        """Returns the seconds of each step of the race, without the time between turns."""
        clock = [
            sum(min(at, ended) - began for began, ended in self.turns if began < at)
            for at in self.read_steps()
            if at > self.turns[0][0]
        ]
        return [b - a for a, b in itertools.pairwise(clock)]

    def median_step(self) -> float:
        return statistics.median(self.list_step_seconds())

    def measure_memory(self) -> int:
        """Returns the bytes of all processes. A page that several share counts once."""
        total = 0
        for pid in find_family(self.process.pid):
            with contextlib.suppress(OSError):
                lines = pathlib.Path(f"/proc/{pid}/smaps_rollup").read_text().splitlines()
                total += sum(1024 * int(s.split()[1]) for s in lines if s.startswith("Pss:"))
        return total

    def end(self) -> None:
        if self.process.returncode is None:  # afterwards, its id may be that of another process
            self.send_signal(signal.SIGKILL)
            self.process.wait()


def take_turns(trainings: list[Training], steps: int) -> None:
    """Starts a new race of stopped trainings, which lasts until each has made that many steps."""
    for training in trainings:
        training.turns.clear()
    for training in trainings * FEWEST_TURNS:
        training.take_turn()
    while any(len(training.list_step_seconds()) < steps for training in trainings):
        for training in trainings:
            training.take_turn()
