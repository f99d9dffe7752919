#!/usr/bin/env python3
"""Measures what many parts and many earlier days cost a stream.

    $(scripts/python-venv.sh) scripts/bench/days.py bin/ringleader

The program trains almost nothing, so the times are those of the opening. Each is that of a whole
`ringleader local`, and the lowest of some runs.
"""

from __future__ import annotations

import argparse
import contextlib
import os
import pathlib
import resource
import shutil
import subprocess
import sys
import tempfile
import time
from typing import BinaryIO

PROGRAM = """
import glob
import numpy as np

def dataset(config):
    return sorted(glob.glob(config["folder"] + "/*/*"))

def read(part):
    yield {"x": np.array(open(part).read().split(), np.float32)}

def init(config):
    return {"mean": np.zeros(1, np.float32)}

def gradient(params, batch):
    errors = params["mean"] - batch["x"]
    return float((errors**2).sum()), {"mean": 2 * errors.sum(keepdims=True)}
"""
JOB = """what:
  program: {file: train.py, stream: true, columns: true, config: {folder: %s}}
  optimizer: {name: sgd, schedule: constant}
  shards: 2
  examples_per_shard: 512
  epochs: 1
how: {python: %s, deadlines: {hang: 5m, assemble: 10m}}
"""
FILES = 24  # of a day


class Logs:
    """A folder of days, and a job that trains on it."""

    def __init__(self, folder: pathlib.Path, ringleader: str, repeats: int) -> None:
        self.folder, self.ringleader, self.repeats = folder, ringleader, repeats
        folder.mkdir()
        (folder / "train.py").write_text(PROGRAM)
        (folder / "job.yaml").write_text(JOB % (folder / "logs", sys.executable))

    def add_days(self, days: range, files: int = FILES) -> None:
        for day in days:
            (folder := self.folder / "logs" / f"day-{day:04}").mkdir(parents=True)
            for file in range(files):
                (folder / f"part-{file:05}").write_text("1\n")

    def prepare_run(self, run: str, *flags: str) -> list[str]:
        """Removes the folder of a run, and returns the command that makes it."""
        shutil.rmtree(self.folder / run, ignore_errors=True)
        return [self.ringleader, "local", "job.yaml", "--dir", run, "--lanes", "1", *flags]

    def measure_log(self, *flags: str) -> int:
        """Returns the bytes of the coordinator's log at the end of a run that is not timed.

        A run removes its log when it ends, so the files are held open.
        """
        command, quiet = self.prepare_run("run", *flags), subprocess.DEVNULL
        logs: dict[pathlib.Path, BinaryIO] = {}
        with contextlib.ExitStack() as files:
            with subprocess.Popen(command, cwd=self.folder, stdout=quiet, stderr=quiet) as run:
                while run.poll() is None:
                    with contextlib.suppress(FileNotFoundError):
                        for path in set(self.folder.glob("run/cluster/**/*.wal")) - set(logs):
                            logs[path] = files.enter_context(path.open("rb"))
                    time.sleep(0.05)
            if run.returncode or not logs:
                sys.exit(f"no log was measured; the run's exit code is {run.returncode}")
            # Zeros fill the room that a log has reserved.
            return sum(len(log.read().rstrip(b"\0")) for log in logs.values())

    def run_job(self, run: str, *flags: str) -> tuple[float, float]:
        """Returns the seconds on the clock, and those of all processors."""
        command = self.prepare_run(run, *flags)
        began, used = time.monotonic(), count_cpu()
        done = subprocess.run(command, cwd=self.folder, capture_output=True, text=True, check=False)
        if done.returncode:
            sys.exit(done.stderr)
        return time.monotonic() - began, count_cpu() - used

    def show_job(self, title: str, *flags: str) -> None:
        times = [self.run_job("run", *flags) for _ in range(self.repeats)]
        clock, cpu = map(min, zip(*times, strict=True))
        job = (self.folder / "run" / "job.json").stat().st_size
        log, parts = self.measure_log(*flags), count_bytes(self.folder / "run/store/parts")
        print(f"| {title} | {clock:.1f} | {cpu:.1f} | {job:,} | {log:,} | {parts:,} |", flush=True)


def count_cpu() -> float:
    used = resource.getrusage(resource.RUSAGE_CHILDREN)
    return used.ru_utime + used.ru_stime


def count_bytes(folder: pathlib.Path) -> int:
    return sum(file.stat().st_size for file in folder.rglob("*") if file.is_file())


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("ringleader", type=os.path.abspath)
    parser.add_argument("--repeats", type=int, default=3)
    options = parser.parse_args()
    print("| | seconds | CPU seconds | bytes of the job | of Raft's log | of the list |")
    print("|---|---|---|---|---|---|")
    with tempfile.TemporaryDirectory() as top:
        for days in (1, 100):
            logs = Logs(pathlib.Path(top, f"parts-{days:04}"), options.ringleader, options.repeats)
            logs.add_days(range(days), 1000)
            logs.show_job(f"the first step on {days * 1000:,} parts", "--stop-at", "1")
        for days in (1, 1000):
            logs = Logs(pathlib.Path(top, f"days-{days:04}"), options.ringleader, options.repeats)
            # A fork knows its ancestors only by one list, so one job stands for all but the last.
            logs.add_days(range(max(days - 1, 1)))
            logs.run_job(source := "earlier")
            if days > 1:
                logs.add_days(range(days - 1, days))
                logs.run_job(source := "yesterday", "--resume", "earlier", "--fork")
            logs.add_days(range(days, days + 1))
            fork = "--resume", source, "--fork"
            logs.show_job(f"day {days + 1:,}, all files stay", *fork)
            for day in range(days):
                shutil.rmtree(logs.folder / "logs" / f"day-{day:04}")
            logs.show_job(f"day {days + 1:,}, old files are removed", *fork)


if __name__ == "__main__":
    main()
