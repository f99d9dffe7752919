"""Times how long two workers take to finish their first step, with Ringleader and with torchrun.

    make bench-start

It needs torch, transformers and accelerate. Without --only, the table goes to the manual.
"""

import argparse
import json
import os
import re
import signal
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any, NamedTuple

import page
import races
from plain import Setting
from turns import Training, add_stamps

WORKERS = 2
EXAMPLES = 64  # of a step, as job init writes
PATIENCE = 600  # seconds until a start has failed
TITLES = ["program", "Ringleader, s", "torchrun, s", "speed"]


class Case(NamedTuple):
    """A row of the table."""

    title: str
    source: str
    config: dict[str, Any] | None  # of a program; None: the source is a script with a trainer


def list_cases() -> dict[str, Case]:
    readme = (page.ROOT / "README.md").read_text()
    (program,) = re.findall(r"```python\n(# train\.py\n.*?)```", readme, re.DOTALL)
    wide = races.RACES["wide"]
    script = (races.FOLDER / "bert.py").read_text()
    # transformers imports most of its code only when a name such as Trainer is first used.
    names = "BertConfig, BertForSequenceClassification, Trainer, TrainingArguments"
    late_import = "import transformers\n"
    eager = script.replace(late_import, f"{late_import}from transformers import {names}\n")
    return {
        "readme": Case("the README's program", program, {}),
        "wide": Case("`wide`", wide.file.read_text(), wide.config),
        "bert": Case("a Hugging Face script", eager, None),
        "late": Case("the same with late imports", script, None),
    }


def find_free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as server:
        return int(server.getsockname()[1])


def time_command(folder: Path, command: list[str], has_stepped: Callable[[], bool]) -> float:
    """Returns the seconds from the start of a command to the end of its first step."""
    training = Training(folder, command, WORKERS)
    try:
        while not has_stepped():
            if training.process.poll() is not None or time.monotonic() > training.began + PATIENCE:
                log = (folder / "log").read_text()
                raise SystemExit(f"start.py: {' '.join(command)} made no step:\n{log[-2000:]}")
            time.sleep(0.02)
        return time.monotonic() - training.began
    finally:
        training.end()


def time_ringleader(binary: str, case: Case, folder: Path) -> float:
    (folder / "program.py").write_text(case.source)
    flags = ["--dir=run", "--set=how.deadlines.hang=1m", "--set=how.deadlines.assemble=5m"]
    if case.config is None:
        command = [binary, "run", f"--nproc={WORKERS}", *flags, "program.py"]
    else:
        init = [binary, "job", "init", "program.py", f"--workers={WORKERS}"]
        job = subprocess.run(init, cwd=folder, check=True, capture_output=True).stdout
        (folder / "job.yaml").write_bytes(job)
        flags += (f"--set=what.program.config.{key}={value}" for key, value in case.config.items())
        command = [binary, "local", "job.yaml", f"--workers={WORKERS}", *flags]
    losses = folder / "run" / "loss.csv"  # a header, and then a line for each step
    return time_command(
        folder, command, lambda: losses.exists() and losses.read_text().count("\n") > 1
    )


def time_torchrun(case: Case, folder: Path) -> float:
    torchrun = [sys.executable, "-m", "torch.distributed.run", f"--nproc-per-node={WORKERS}"]
    torchrun += ["--master-addr=127.0.0.1", f"--master-port={find_free_port()}"]
    if case.config is None:
        (folder / "program.py").write_text(case.source)
        return time_command(folder, [*torchrun, "program.py"], (folder / "stepped").exists)
    (folder / "program.py").write_text(add_stamps(case.source, folder))
    setting = Setting(
        config=case.config,
        processes=WORKERS,
        batches=1,
        examples=EXAMPLES // WORKERS,
        keeps_gradients=False,
        device="cpu",
    )
    (folder / "plain.json").write_text(json.dumps(setting._asdict()))
    command = [*torchrun, str(page.HERE / "plain.py"), str(folder)]
    # Step 0 has ended when step 1 leaves its stamp.
    return time_command(folder, command, lambda: "\n1 " in (folder / "stamps").read_text())


def format_seconds(times: list[float]) -> str:
    return f"{statistics.median(times):.1f} ({min(times):.1f}-{max(times):.1f})"


def measure_case(binary: str, case: Case, rounds: int) -> list[str]:
    """Returns a row. The two sides take turns, and each start has a new folder."""
    ours = []
    theirs = []
    for _ in range(rounds):
        with tempfile.TemporaryDirectory() as folder:
            ours.append(time_ringleader(binary, case, Path(folder)))
        with tempfile.TemporaryDirectory() as folder:
            theirs.append(time_torchrun(case, Path(folder)))
    speed = statistics.median(theirs) / statistics.median(ours)
    return [case.title, format_seconds(ours), format_seconds(theirs), f"{speed:.2f}"]


def main() -> None:
    cases = list_cases()
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--ringleader", default=page.ROOT / "bin/ringleader", type=Path)
    parser.add_argument("--only", action="append", choices=cases, help="writes no page")
    parser.add_argument("--rounds", type=int, default=3, choices=range(1, 10))
    parser.add_argument("--out", default=page.BENCHMARKS)
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # ends the training
    # Ringleader runs the first python3 on the path, which must be that of torchrun.
    os.environ["PATH"] = f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"
    os.environ["HF_HUB_OFFLINE"] = "1"
    binary = str(options.ringleader.resolve())
    rows = []
    print(page.format_table(TITLES, []), flush=True)
    for name in options.only or cases:
        rows.append(measure_case(binary, cases[name], options.rounds))
        print(page.format_row(rows[-1]), flush=True)
    if not options.only:
        timing = f"Medians of {options.rounds} rounds, with their range."
        table = page.format_table(TITLES, rows)
        page.write(options.out, "start", f"{page.describe_run(binary)} {timing}\n\n{table}")


if __name__ == "__main__":
    main()
