"""The PyTorch programs and scripts, each with Ringleader and with PyTorch alone."""

import json
import shutil
import sys
from typing import NamedTuple

from ongpu.bench import Bench, format_settings
from ongpu.process import Process, find_pause
from ongpu.waiting import PROGRAMS, Entry, Stamps, Turn, start_entry

# Ringleader repeats one of the steps 8 to 15 in a new process, and the next such step is after 63.
GATE = 17
SCRIPT_GATE = 40  # calls of the model, some of which are Ringleader's checks
CHECKPOINT_EVERY = 30
KILL_AFTER = GATE + 6  # steps
PATIENT: dict[str, object] = {"how.deadlines.hang": "30m", "how.deadlines.assemble": "30m"}


class Model(NamedTuple):
    file: str
    config: dict[str, int]
    examples: int  # of a shard
    gib: int  # see Entry


MODELS = {
    "gpt": Model("gpt.py", {"width": 768, "layers": 12}, 16, 20),
    "resnet": Model("resnet.py", {"side": 224, "width": 64}, 256, 14),
    "billion": Model("gpt.py", {"width": 2048, "layers": 20}, 8, 32),
}
SMALL_GPT = Model("gpt.py", {"width": 64, "layers": 1, "vocabulary": 64, "context": 8}, 2, 0)
SMALL_RESNET = Model("resnet.py", {"side": 64, "width": 1}, 2, 0)
SMALL_MODELS = {"gpt": SMALL_GPT, "resnet": SMALL_RESNET, "billion": SMALL_GPT}
SCRIPTS = {"lightning": "vit.py", "huggingface": "bert.py"}


def find_model(bench: Bench, name: str) -> Model:
    return (SMALL_MODELS if bench.is_small else MODELS)[name]


def plan_turn(name: str, gate: int, shards: int) -> Turn:
    return Turn(name, gate) if shards == 1 else Turn(name, gate, skipped=1, most_steps=4)


def plan_job(bench: Bench, model: Model, turn: Turn, shards: int, *flags: str) -> Entry:
    """Returns the job that `job init` writes for a model."""
    folder = bench.make_folder(turn.name)
    shutil.copy(PROGRAMS / model.file, folder)
    bench.write_job(turn.name, model.file, f"--device={bench.device}")
    settings = PATIENT | {f"what.program.config.{key}": n for key, n in model.config.items()}
    settings |= {"what.epochs": 0, "what.steps": 10**6, "how.python": sys.executable}
    settings |= {"what.shards": shards, "what.examples_per_shard": model.examples}
    settings |= {"how.checkpoint.every": 0}
    command = [str(bench.binary), "local", "job.yaml", "--dir=run", *format_settings(settings)]
    command += ["--lanes=1"] if bench.is_small else []
    return Entry(turn.name, [*command, *flags], model.gib, [turn])


def plan_loop(bench: Bench, name: str, model: Model, turns: list[tuple[Turn, int, str]]) -> Entry:
    """Returns a plain loop. Each turn comes with its shards and a kind of loop.py."""
    order = {
        "program": str(PROGRAMS / model.file),
        "config": model.config,
        "examples": model.examples,
        "device": bench.device,
        "turns": [(str(bench.work / turn.name), shards, kind) for turn, shards, kind in turns],
    }
    command = [sys.executable, "-m", "ongpu.loop", json.dumps(order)]
    # Its gate is its first step, so that cuDNN tries its algorithms on an idle GPU.
    return Entry(name, command, 0, [turn for turn, _, _ in turns])


def list_model_entries(bench: Bench, name: str) -> list[Entry]:
    model = find_model(bench, name)
    entries = [plan_job(bench, model, plan_turn(f"{name}-{n}", GATE, n), n) for n in (1, 8)]
    turns = [
        (plan_turn(f"{name}-{shards}-{kind}", 0, shards), shards, kind)
        for kind in ("deterministic", "fastest")
        for shards in (1, 8)
    ]
    return entries + ([plan_loop(bench, f"{name}-loop", model, turns)] if bench.has_peers else [])


def list_script_entries(bench: Bench, name: str) -> list[Entry]:
    arguments = [SCRIPTS[name], bench.device, "small" if bench.is_small else "full"]
    ours = [str(bench.binary), "run", "--dir=run", *format_settings(PATIENT)]
    commands = {name: ours} | ({f"{name}-peer": [sys.executable]} if bench.has_peers else {})
    entries = []
    for side, command in commands.items():
        shutil.copy(PROGRAMS / SCRIPTS[name], bench.make_folder(side))
        entries.append(Entry(side, command + arguments, 6, [Turn(side, SCRIPT_GATE)]))
    return entries


def list_fault_entries(bench: Bench) -> list[Entry]:
    """Returns the trainings of GPT-2 that go on to checkpoints or to a kill."""
    model = find_model(bench, "gpt")

    def record_pause(name: str, process: Process, stamps: Stamps, seconds: float) -> None:
        """Records the second checkpoint, because the first also allocates the copy."""
        steps = [CHECKPOINT_EVERY, 2 * CHECKPOINT_EVERY]
        if name == "gpt-pause":
            process.wait_until(lambda: len(process.list_checkpoints()) > 1, bench.limit)
            steps = process.list_checkpoints()[:2]
        process.wait_until(lambda: stamps.has_step(steps[-1] + 2), bench.limit)
        pauses = [find_pause(stamps.list_times(0), step, seconds) for step in steps]
        bench.results.add_measurement(name, pauses[-1], checkpoints=steps, pauses=pauses)

    def plan_pause(name: str, gate: int) -> Turn:
        return Turn(f"{name}-steps", gate, 5, 6, lambda *a: record_pause(name, *a))

    def record_kill(process: Process, _: Stamps, __: float) -> None:
        process.wait_until(lambda: process.count_steps() > KILL_AFTER, bench.limit)
        seconds = process.completed[KILL_AFTER + 1] - process.completed[KILL_AFTER]
        bench.results.add_measurement("gpt-kill", seconds)

    killed = plan_turn("gpt-workers", GATE, 8)._replace(sequel=record_kill)
    faults = ["--workers=2", f"--fault=kill:worker:1@{KILL_AFTER}"]
    every = f"--set=how.checkpoint.every={CHECKPOINT_EVERY}"
    entries = [
        plan_job(bench, model._replace(gib=2 * model.gib), killed, 8, *faults),
        plan_job(bench, model, plan_pause("gpt-pause", GATE), 1, every),
    ]
    copying = [(plan_pause("gpt-pause-peer", 0), 1, "copying")]
    return entries + ([plan_loop(bench, "gpt-copying", model, copying)] if bench.has_peers else [])


def list_entries(bench: Bench) -> list[Entry]:
    entries = []
    for name in [*MODELS, *SCRIPTS, "faults"]:
        if name in bench.parts:
            with bench.record_failure(name):
                if name in MODELS:
                    entries += list_model_entries(bench, name)
                elif name in SCRIPTS:
                    entries += list_script_entries(bench, name)
                else:
                    entries += list_fault_entries(bench)
    return entries


def measure_starts(bench: Bench) -> None:
    """Times GPT-2 from the command to the end of the first step, on an idle machine."""
    if "start" not in bench.parts:
        return
    model = find_model(bench, "gpt")
    if bench.has_peers:
        with bench.measure_alone("start-peer"):
            entry = plan_loop(bench, "start-peer", model, [(Turn("start-peer", 0), 1, "fastest")])
            process = start_entry(bench, entry, waits=False)
            stamps = Stamps(process.folder)
            process.wait_until(lambda: stamps.has_step(1), bench.limit)
            bench.results.add_measurement("start-peer", stamps.first[1] - process.began)
    with bench.measure_alone("start"):
        ours = start_entry(bench, plan_job(bench, model, Turn("start", 0), 1), waits=False)
        ours.wait_until(ours.count_steps, bench.limit)
        bench.results.add_measurement("start", ours.completed[1] - ours.began)
