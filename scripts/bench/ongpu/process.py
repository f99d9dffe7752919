"""A measured command, and the times of its steps."""

import contextlib
import itertools
import statistics
import time
from collections.abc import Callable
from pathlib import Path

from turns import Training, find_family

POLL = 0.002  # seconds
EXIT = 20  # the most seconds that killed processes get to free their memory
BLOCKS = 9  # of steps, whose median is the time of a step


class Failure(Exception):
    """A measurement has no result."""


class Process(Training):
    """A command that runs in a folder of its own. Ringleader's run is in the subfolder run."""

    def __init__(self, folder: Path, command: list[str]) -> None:
        super().__init__(folder, command, None)
        self.completed = [self.began]  # by step: when loss.csv got its row
        self.read_bytes = 0  # of loss.csv

    def follow_losses(self) -> None:
        with contextlib.suppress(FileNotFoundError), open(self.folder / "run/loss.csv") as file:
            file.seek(self.read_bytes)
            rows = file.read()
            now = time.monotonic()
            header = 0 if self.read_bytes else min(rows.count("\n"), 1)
            self.completed += [now] * (rows.count("\n") - header)
            self.read_bytes += rows.rfind("\n") + 1

    def count_steps(self) -> int:
        return len(self.completed) - 1

    def check_running(self) -> None:
        if (status := self.process.poll()) is not None:
            last = " ".join((self.folder / "log").read_text(errors="replace").split()[-60:])
            raise Failure(f"ended with status {status}: ... {last}")

    def wait_until(self, condition: Callable[[], object], limit: float) -> None:
        deadline = time.monotonic() + limit
        while True:
            has_ended = self.process.poll() is not None
            self.follow_losses()
            if condition():
                return
            if has_ended:
                self.check_running()
            if time.monotonic() > deadline:
                raise Failure(f"no result within {limit:g} s")
            time.sleep(POLL)

    def wait_for_success(self, limit: float) -> float:
        """Returns the seconds of the whole command."""
        self.wait_until(lambda: self.process.returncode == 0, limit)
        return time.monotonic() - self.began

    def list_checkpoints(self) -> list[int]:
        """Returns the steps that have a checkpoint. A worker skips one while the store is busy."""
        names = (path.name.split("-") for path in self.folder.glob("run/store/**/step-[0-9]*"))
        return sorted({int(name[1]) for name in names})

    def end(self) -> None:
        """Kills the command's processes, and waits until the driver has their memory back."""
        family = find_family(self.process.pid) if self.process.returncode is None else []
        super().end()
        deadline = time.monotonic() + EXIT
        while any(map(is_exiting, family)) and time.monotonic() < deadline:
            time.sleep(0.01)

    def read_logs(self) -> str:
        files = [self.folder / "log", *sorted(self.folder.glob("run/logs/*.log"))]
        ends = (f"--- {f.name}\n{f.read_text(errors='replace')[-12_000:]}" for f in files)
        return "\n".join([f"$ {self.process.args!r}", *ends])


def is_exiting(pid: int) -> bool:
    """A zombie without other threads holds nothing, and may stay if nobody reaps orphans."""
    try:
        status = Path(f"/proc/{pid}/status").read_text()
    except OSError:
        return False
    return "State:\tZ" not in status or "Threads:\t1\n" not in status


def find_step_seconds(times: list[float]) -> float:
    """Returns the median time of a step. Many short steps count in blocks, since their times are
    coarse, and since a host that runs ahead of its GPU begins them in bursts."""
    size = max(1, (len(times) - 1) // BLOCKS)
    return statistics.median(b - a for a, b in itertools.pairwise(times[::size])) / size


def find_pause(times: list[float], step: int, seconds: float) -> float:
    """Returns how much longer than usual the steps around times[step] have taken."""
    return times[step + 2] - times[step - 2] - 4 * seconds
