"""Times the steps of race/sleeping.py on simulated machines, with Ringleader or with PyTorch."""

import contextlib
import itertools
import json
import os
import statistics
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

import machines
from page import HERE

PROGRAM = HERE / "race" / "sleeping.py"
BACKWARD_SECONDS = 0.25
WORKER_EXAMPLES = 8  # in a step: BATCH of the program
WARM_STEPS = 4
TIMED_STEPS = 10
STEPS = WARM_STEPS + TIMED_STEPS + 1  # the beginning of the last step ends the last timed one


def prepare_config(folder: Path) -> dict[str, object]:
    """Returns the program's configuration. Each process writes its times to a file in a folder."""
    times = folder / "times"
    times.mkdir()
    return {"backward": BACKWARD_SECONDS, "times": str(times)}


def read_step_seconds(folder: Path) -> float:
    """Returns the median time from the first forward pass of a step to that of the next one."""
    seconds = []
    for file in (folder / "times").iterdir():
        began: dict[int, float] = {}
        for line in file.read_text().splitlines():
            step, at = line.split()
            began.setdefault(int(step), float(at))
        times = [began[step] for step in range(WARM_STEPS, STEPS) if step in began]
        seconds += [b - a for a, b in itertools.pairwise(times)]
    return statistics.median(seconds)


@contextlib.contextmanager
def run_cluster(binary: Path, places: list[str], folder: Path) -> Iterator[dict[str, str]]:
    """Starts a coordinator, and a worker in each place. Yields the environment of a client."""
    address = f"{machines.find_address(0)}:7600"
    token = folder / "token"
    token.touch(0o600)
    token.write_bytes(subprocess.check_output([binary, "token", "new"]))
    env = os.environ | {"RINGLEADER_TOKEN_FILE": str(token), "RINGLEADER_COORDINATORS": address}
    coordinator = ["coordinator", f"--data-dir={folder}/c", f"--bind={address}"]
    worker = ["worker", "--lanes=1", "--allow-programs", "--program-user=root", "--sandbox=off"]
    daemons = [machines.wrap_command(places[0], binary, *coordinator)]
    daemons += [machines.wrap_command(p, binary, *worker, f"--dir={folder}/{p}") for p in places]
    with contextlib.ExitStack() as stack:
        for daemon in daemons:
            process = subprocess.Popen(daemon, env=env, stderr=subprocess.DEVNULL)
            stack.callback(process.wait)
            stack.callback(process.kill)
        yield env


def time_ringleader(binary: Path, places: list[str], shards: int, reduction: str) -> float:
    """Returns the seconds of a step of a job that has a worker in each place."""
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        what = {
            "program": {"file": str(PROGRAM), "config": prepare_config(folder)},
            "optimizer": {"lr": 0.00001},
            "reduction": reduction,
            "steps": STEPS,
            "shards": shards,
            "examples_per_shard": WORKER_EXAMPLES * len(places) // shards,
        }
        how = {
            "store": str(folder / "store"),
            "python": sys.executable,
            "workers": {"min": len(places)},
            "deadlines": {"hang": "1m", "assemble": "5m"},
        }
        job = folder / "job.yaml"
        job.write_text(json.dumps({"what": what, "how": how}))
        submit = ["job", "submit", job, "--wait", "--timeout=10m"]
        command = machines.wrap_command(places[0], binary, *submit)
        with run_cluster(binary, places, folder) as env:
            done = subprocess.run(command, env=env, capture_output=True, text=True, check=False)
        if done.returncode:
            raise SystemExit(f"network.py: the job has failed:\n{done.stderr}")
        return read_step_seconds(folder)


def time_pytorch(places: list[str], micro_batches: int, connections: int) -> float:
    """Returns the seconds of a step of DistributedDataParallel with a process in each place."""
    env = os.environ | {"GLOO_SOCKET_IFNAME": ",".join([machines.CARD] * connections)}
    with tempfile.TemporaryDirectory() as name, contextlib.ExitStack() as stack:
        config = prepare_config(Path(name)) | {"micro_batches": micro_batches}
        script = [sys.executable, PROGRAM, json.dumps(config)]
        processes = []
        for rank, place in enumerate(places):
            command = machines.wrap_command(place, *script, rank, len(places), STEPS)
            process = subprocess.Popen(command, env=env, stdout=subprocess.DEVNULL)
            stack.callback(process.wait)
            stack.callback(process.kill)
            processes.append(process)
        if any(process.wait() for process in processes):
            raise SystemExit("network.py: DistributedDataParallel has failed")
        return read_step_seconds(Path(name))
