#!/usr/bin/env python3
"""Trains seven days of KuaiRand as daily forks whose tables grow, on 1 and on 3 workers.

    $(scripts/program-python.sh) scripts/bench/days_kuairand.py bin/ringleader LOG.parquet

LOG has the columns user_id, video_id, date and is_click. The script fails unless both gangs have
one digest each day, and the weights of a plain loop over the same batches, whose tables have all
rows from the beginning.
"""

from __future__ import annotations

import json
import os
import pathlib
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from typing import Any, NamedTuple

import days_program
import numpy
import pyarrow
import pyarrow.parquet as pq
import torch
from safetensors.torch import load_file

DAYS, BATCH, TOLERANCE = 7, 512, 1e-5
JOB = """what:
  program: {file: %s, stream: true, columns: true, sparse: true, shuffle: none, config: {folder: %s}}
  optimizer: {name: program}
  shards: 3
  examples_per_shard: %d
  epochs: 1
how: {python: %s, deadlines: {hang: 5m, assemble: 10m}}
"""


class Day(NamedTuple):
    parts: list[dict[str, Any]]  # one for each shard, of unequal lengths
    users: int  # that have come so far
    videos: int


def read_days(file: str) -> Iterator[Day]:
    """Numbers users and videos in the order of their first row."""
    log = pq.read_table(file, columns=["user_id", "video_id", "date", "is_click"])
    dates, users, videos = log["date"].to_numpy(), dict[int, int](), dict[int, int]()
    for date in numpy.unique(dates)[:DAYS]:
        day = log.filter(dates == date).to_pydict()
        columns = {
            "user": numpy.array([users.setdefault(x, len(users)) for x in day["user_id"]]),
            "video": numpy.array([videos.setdefault(x, len(videos)) for x in day["video_id"]]),
            "click": numpy.array(day["is_click"], numpy.float32),
        }
        cuts = [len(day["date"]) * tenths // 10 for tenths in (0, 5, 7, 10)]
        parts = [{k: v[cuts[i] : cuts[i + 1]] for k, v in columns.items()} for i in range(3)]
        yield Day(parts, len(users), len(videos))


def train_plainly(network: days_program.Clicks, optimizers: list[Any], day: Day) -> None:
    for at in range(0, len(day.parts[0]["user"]), BATCH):
        batch = {
            name: torch.from_numpy(numpy.concatenate([p[name][at : at + BATCH] for p in day.parts]))
            for name in day.parts[0]
        }
        network.zero_grad()
        (days_program.loss(network, batch) / len(batch["user"])).backward()
        for optimizer in optimizers:
            optimizer.step()


def train_fork(ringleader: str, number: int, day: Day, workers: int) -> dict[str, Any]:
    command = [ringleader, "local", "job.yaml", "--dir", f"run-{workers}-{number}", "--json", "-"]
    command += ["--workers", str(workers), "--lanes", "1"]
    command += ["--set", f"what.program.config.users={day.users}"]
    command += ["--set", f"what.program.config.videos={day.videos}"]
    if number > 1:
        command += ["--resume", f"run-{workers}-{number - 1}", "--fork"]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    if done.returncode:
        sys.exit(done.stderr)
    return dict(json.loads(done.stdout))


def main(ringleader: str, log: str) -> None:
    torch.set_num_threads(1)
    days, folder = list(read_days(log)), pathlib.Path("logs").absolute()
    pathlib.Path("job.yaml").write_text(
        JOB % (days_program.__file__, folder, BATCH, sys.executable)
    )
    network = days_program.Clicks(days[-1].users, days[-1].videos)
    optimizers = days_program.optimizer(network, {})
    print("| day | rows | users | videos | step | digest on 1 and 3 workers | largest difference |")
    print("|---|---|---|---|---|---|---|")
    for number, day in enumerate(days, 1):
        (folder / f"day-{number}").mkdir(parents=True)
        for i, part in enumerate(day.parts):
            pq.write_table(pyarrow.table(part), folder / f"day-{number}" / f"part-{i}.parquet")
        train_plainly(network, optimizers, day)
        one, three = (train_fork(ringleader, number, day, workers) for workers in (1, 3))
        got = load_file(next(pathlib.Path(one["checkpoint"]).glob("model-0*")))
        wanted = network.state_dict()
        wanted["users.weight"] = wanted["users.weight"][: day.users]
        wanted["videos.weight"] = wanted["videos.weight"][: day.videos]
        difference = max(float((got[name] - want).abs().max()) for name, want in wanted.items())
        rows, digest = sum(len(part["user"]) for part in day.parts), one["state_digest"]
        counts = " | ".join(f"{n:,}" for n in (number, rows, day.users, day.videos, one["steps"]))
        print(f"| {counts} | {digest} | {difference:.1e} |", flush=True)
        if three["state_digest"] != digest or not difference <= TOLERANCE:
            sys.exit(f"3 workers have {three['state_digest']}; want it, and at most {TOLERANCE}")


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    paths = [os.path.abspath(argument) for argument in sys.argv[1:]]
    with tempfile.TemporaryDirectory() as top:
        os.chdir(top)
        main(*paths)
