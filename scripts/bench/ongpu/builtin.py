"""Measures PinnerFormer and the ranker, from the training to the server, one command at a time."""

import json
import sys
import time
from pathlib import Path
from typing import Any

from ongpu.bench import Bench, format_settings
from ongpu.process import Process, find_step_seconds
from ongpu.waiting import Entry, Turn

WARM_STEPS = 4
JOB_SECONDS = 2.5  # of timed steps; NVML needs more than a second
JOB_STEPS = 40
KILL_AFTER = 16  # steps

SMALL_MODEL = {"preset": "tiny", "init": "normal", "window": 8, "layers": 1, "width": 16}
SMALL_MODEL |= {"heads": 2, "dim": 16, "item_hidden": 32}
SMALL_JOB: dict[str, object] = {f"what.model.{name}": value for name, value in SMALL_MODEL.items()}
SMALL_JOB |= {"what.users_per_shard": 2, "what.negatives.in_batch": 8, "what.negatives.random": 8}
SMALL_PEER = "--users=1 --window=16 --layers=1 --width=32 --heads=2 --dim=32 --negatives=64"
SMALL_PEER += " --targets=10 --no-compile"

# The flags of `bench generate`. Histories are so long that windows and pasts are full.
GENERATED = {
    "items": "--users=2048 --items=300000 --actions=2048 --days=448 --dim=256",
    "impressions": "--users=1024 --items=20000 --actions=400 --dim=64 --requests=16",
}
SMALL_GENERATED = {
    "items": "--users=64 --items=3000 --actions=40",
    "impressions": "--users=64 --items=300 --actions=400 --requests=16",
}
# The steps of the ranker. The first has the sizes that `job init` writes.
RANKERS: dict[str, dict[str, object]] = {
    "ranker": {},
    "ranker-large": {"what.shards": 1, "what.users_per_shard": 1024},
}


def measure_parts(bench: Bench) -> None:
    parts = bench.parts
    generate_data(bench)
    if "step" in parts:
        measure_step(bench)
    if parts & {"job", "workers", "commands"}:
        measure_shipped_job(bench)
    if "items" in parts:
        with bench.measure_alone("items"):
            time_job(bench, "items", start_default_job(bench, "items", find_data(bench, "items")))
    if "workers" in parts:
        measure_two_workers(bench)
    if "ranker" in parts:
        precision = "bfloat16" if bench.device == "cuda" else "float32"
        for name in RANKERS:
            with bench.measure_alone(name):
                time_job(bench, name, start_ranker(bench, name, 10**6, precision))
    if "placements" in parts:
        measure_placements(bench)
    if "commands" in parts:
        measure_commands(bench)


def find_data(bench: Bench, name: str) -> Path:
    return bench.work / f"generate-{name}" / "data"


def generate_data(bench: Bench) -> None:
    needed = {"items": {"items"}, "impressions": {"ranker", "placements"}}
    for name, flags in (SMALL_GENERATED if bench.is_small else GENERATED).items():
        if bench.parts & needed[name]:
            command = ["bench", "generate", "--out=data", *flags.split()]
            bench.start_process(f"generate-{name}", bench.binary, *command)
    for name, process in list(bench.processes.items()):
        with bench.measure_alone(name):
            process.wait_for_success(bench.limit)


def run_command(bench: Bench, name: str, *arguments: object) -> tuple[float, float, Any]:
    """Runs a command of Ringleader. Returns its seconds, its MiB on the GPU, and its report."""
    before = bench.monitor.read_memory()[1]
    process = bench.start_process(name, bench.binary, *arguments, "--json=report.json")
    seconds = process.wait_for_success(bench.limit)
    mib = max(0, bench.monitor.find_peak(process.began, time.monotonic()) - before)
    return seconds, mib, json.loads((process.folder / "report.json").read_text())


def measure_step(bench: Bench) -> None:
    sizes = ["--preset=tiny", "--users=1"] if bench.is_small else ["--preset=pinnerformer"]
    flags = [bench.device_flag, "--dtype=bfloat16", "--threads=1", "--steps=30", *sizes]
    with bench.measure_alone("step"):
        _, mib, report = run_command(bench, "step", "bench", "step", *flags)
        bench.results.add_measurement("step", report["step_s_median"], mib=mib, report=report)


def start_local(bench: Bench, name: str, settings: dict[str, object], *flags: str) -> Process:
    command = ["local", "job.yaml", "--dir=run", *format_settings(settings), *flags]
    return bench.start_process(name, bench.binary, *command)


def start_default_job(bench: Bench, name: str, data: Path, *flags: str) -> Process:
    bench.write_job(name, "--device=cuda")
    settings = {"what.data": data, "what.steps": 10**5, "how.device": bench.device}
    return start_local(bench, name, settings | (SMALL_JOB if bench.is_small else {}), *flags)


def time_job(bench: Bench, name: str, process: Process, last: int | None = None) -> float:
    """Records and returns the time of a step: up to the last one, or for JOB_SECONDS."""
    times = process.completed

    def has_enough() -> bool:
        if last is not None:
            return process.count_steps() >= last
        return (
            process.count_steps() > 2 * WARM_STEPS and times[-1] - times[WARM_STEPS] > JOB_SECONDS
        )

    before = bench.monitor.read_memory()[1]  # the worker has not started yet
    process.wait_until(has_enough, bench.limit)
    timed = times[WARM_STEPS : None if last is None else last + 1]
    seconds = find_step_seconds(timed)
    bench.results.add_measurement(
        name,
        seconds,
        steps=len(timed) - 1,
        mean=(timed[-1] - timed[0]) / (len(timed) - 1),
        busy=bench.monitor.average_activity(timed[0], timed[-1]),
        mib=max(0, bench.monitor.find_peak(timed[0], timed[-1]) - before),
    )
    return seconds


def measure_shipped_job(bench: Bench) -> None:
    """Times the start and the steps, and leaves a model for measure_commands."""
    with bench.measure_alone("job"):
        process = start_default_job(bench, "job", bench.data, f"--set=what.steps={JOB_STEPS}")
        time_job(bench, "job", process, JOB_STEPS - 1)
        bench.results.add_measurement("job-start", process.completed[1] - process.began)
        process.wait_for_success(bench.limit)


def measure_two_workers(bench: Bench) -> None:
    flags = ["--workers=2", f"--fault=kill:worker:1@{KILL_AFTER}"]
    with bench.measure_alone("workers"):
        process = start_default_job(bench, "workers", bench.data, *flags)
        time_job(bench, "workers", process, KILL_AFTER)
        process.wait_until(lambda: process.count_steps() > KILL_AFTER, bench.limit)
        seconds = process.completed[KILL_AFTER + 1] - process.completed[KILL_AFTER]
        bench.results.add_measurement("workers-kill", seconds)


def list_ranker_settings(bench: Bench, name: str) -> dict[str, object]:
    settings = {"what.ranker.tower": "transformer", **RANKERS.get(name, {})}
    if bench.is_small and "what.users_per_shard" in settings:
        settings["what.users_per_shard"] = 32
    return settings


def start_ranker(bench: Bench, name: str, steps: int, precision: str) -> Process:
    data = find_data(bench, "impressions")
    bench.write_job(name, "--task=rank", f"--data={data}", f"--device={bench.device}")
    settings = list_ranker_settings(bench, name) | {"what.precision": precision}
    settings |= {"what.epochs": 0, "what.steps": steps, "how.evaluate.every": 0}
    return start_local(bench, name, settings)


def measure_placements(bench: Bench) -> None:
    # The speed does not depend on the weights, so one step is enough. float32 suits the CPU's rows.
    with bench.measure_alone("served-ranker"):
        start_ranker(bench, "served-ranker", 1, "float32").wait_for_success(bench.limit)
    flags = [f"--ranker={bench.work}/served-ranker/run", bench.device_flag]
    flags += [f"--data={find_data(bench, 'impressions')}", "--actions=100", "--candidates=200"]
    with bench.measure_alone("placements"):
        command = ["bench", "placements", *flags, "--rate=50", "--time=1500ms"]
        for row in run_command(bench, "placements", *command)[2]["rows"]:
            if row["load"]:
                seconds = row["load"]["p50_ms"] / 1000
                bench.results.add_measurement(f"placement-{row['row']}", seconds, report=row)


def measure_commands(bench: Bench) -> None:
    """Times whole commands, with the loading of the model and the data."""
    shared = [bench.work / "job/run", f"--data={bench.data}", bench.device_flag]
    commands = {"embed": "--out=out", "evaluate": "--no-baselines", "recommend": "--out=out"}
    for name, flag in commands.items():
        with bench.measure_alone(name):
            seconds, mib, _ = run_command(bench, name, name, *shared, flag)
            bench.results.add_measurement(name, seconds, mib=mib)


def list_peers(bench: Bench) -> list[Entry]:
    """Returns PyTorch's versions of both models, which wait for their turns."""
    if not bench.has_peers:
        return []
    peer = [sys.executable, "-m", "ongpu.peers"]
    entries = []
    if "step" in bench.parts:
        flags = [f"--device={bench.device}", *(SMALL_PEER.split() if bench.is_small else [])]
        turns = [Turn("step-peer", gate=3)]
        entries.append(Entry("step-peer", [*peer, "pinnerformer", *flags], 16, turns))
    for name in RANKERS if "ranker" in bench.parts else []:
        order = {
            "binary": str(bench.binary),
            "data": str(find_data(bench, "impressions")),
            "settings": format_settings(list_ranker_settings(bench, name)),
            "device": bench.device,
            "is_compiled": not bench.is_small,
        }
        turns = [Turn(f"{name}-peer", gate=5, most_steps=1000)]
        entries.append(Entry(f"{name}-peer", [*peer, "ranker", json.dumps(order)], 2, turns))
    return entries
