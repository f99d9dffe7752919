"""The measurements of an invocation, as JSON and as a table."""

import datetime
import importlib.metadata
import json
import subprocess
import time
from pathlib import Path
from typing import Any, NamedTuple

import page

from ongpu.monitor import Monitor

PACKAGES = ["torch", "triton", "nvidia-cudnn-cu13", "lightning", "transformers"]
TITLES = ["", "Ringleader", "peer", "peer's time", "speed", "GPU busy", "GiB", "peer's GiB"]


class Row(NamedTuple):
    """A row of the table, with the names of its two measurements."""

    title: str
    ours: str
    peer_title: str = ""
    peer: str = ""


def list_model_rows(name: str, title: str) -> list[Row]:
    return [
        Row(f"{title}, {text}", f"{name}-{shards}", f"{kind} loop", f"{name}-{shards}-{kind}")
        for shards, text in ((1, "one shard"), (8, "eight shards"))
        for kind in ("deterministic", "fastest")
    ]


COMPILED = "compiled PyTorch"
BASE = "no transformer, on the CPU"
PLACEMENTS = {"a": "cpu", "b": "device", "c": "lookup", "d": "projection", "e": "mixed"}
ROWS = [
    Row("PinnerFormer's published step", "step", COMPILED, "step-peer"),
    Row("the default job's step, on the shipped data", "job"),
    Row("the default job's step, with 300,000 items", "items"),
    Row("the default job's step, on two workers", "workers", "one worker", "job"),
    Row("the default job: to the first step", "job-start"),
    Row("the default job: from a kill to the next step", "workers-kill"),
    Row("the ranker's step of `job init`", "ranker", COMPILED, "ranker-peer"),
    Row("the ranker's step of 1,024 requests", "ranker-large", COMPILED, "ranker-large-peer"),
    *(
        Row(f"a ranking request, row {row} ({name})", f"placement-{row}", BASE, "placement-base")
        for row, name in PLACEMENTS.items()
    ),
    *(Row(f"`{name}` on the shipped data", name) for name in ("embed", "evaluate", "recommend")),
    *list_model_rows("gpt", "GPT-2"),
    *list_model_rows("resnet", "ResNet-50"),
    *list_model_rows("billion", "1.1 billion parameters"),
    Row("a Lightning script (ViT-S/16)", "lightning", "`python`", "lightning-peer"),
    Row("a Hugging Face script (BERT-base)", "huggingface", "`python`", "huggingface-peer"),
    Row("GPT-2, eight shards on two workers", "gpt-workers", "one worker", "gpt-8"),
    Row("GPT-2: to the first step", "start", "plain loop", "start-peer"),
    Row("GPT-2: a checkpoint's pause", "gpt-pause", "copy to pinned memory", "gpt-pause-peer"),
    Row("GPT-2: from a kill to the next step", "gpt-kill", "restart of the loop", "start-peer"),
]
LEGEND = """\
Speed is the peer's time divided by Ringleader's. A step's time is a median. "GPU busy" is the share \
of the time in which a kernel runs, and GiB is the peak of the GPU's memory, with the context and \
the allocator's cache. Both come from NVML."""


class Results:
    """Rewrites its files after each measurement, so that a run that is cut off leaves its results."""

    def __init__(self, folder: Path, binary: Path, monitor: Monitor, *, is_small: bool) -> None:
        self.folder = folder
        self.began = time.monotonic()
        self.measurements: dict[str, dict[str, Any]] = {}  # each has "seconds"
        self.failures: dict[str, str] = {}
        self.setting = {
            "date": str(datetime.date.today()),
            "sizes": "tiny, so the figures mean nothing" if is_small else "full",
            "GPU": monitor.name,
            "driver": monitor.driver,
            "host": page.machine(),
            "Ringleader": page.read_version(binary),
            **{name: find_version(name) for name in PACKAGES},
        }
        # The GPU's line has the version of cuBLASLt.
        self.devices = subprocess.check_output([binary, "devices"], text=True).strip()
        folder.mkdir(parents=True, exist_ok=True)
        (folder / "logs.txt").write_text("")
        self.write_files()

    def print_progress(self, text: str) -> None:
        print(f"{time.monotonic() - self.began:4.0f} s  {text}", flush=True)

    def add_measurement(self, name: str, seconds: float, **more: Any) -> None:
        self.measurements[name] = {"seconds": seconds, **more}
        self.print_progress(f"{name}: {format_seconds(seconds)}")
        self.write_files()

    def add_failure(self, name: str, text: str) -> None:
        self.failures[name] = text
        self.print_progress(f"{name} FAILED: {text}")
        self.write_files()

    def add_log(self, name: str, text: str) -> None:
        with open(self.folder / "logs.txt", "a") as file:
            file.write(f"====== {name}\n{text}\n")

    def write_files(self) -> None:
        fields = {name: getattr(self, name) for name in ("setting", "devices", "failures")}
        text = json.dumps(fields | {"measurements": self.measurements}, indent=1)
        for name, content in (("results.json", text), ("results.md", self.format_report())):
            (self.folder / "part").write_text(content + "\n")
            (self.folder / "part").replace(self.folder / name)

    def format_report(self) -> str:
        rows = [self.format_cells(row) for row in ROWS if row.ours in self.measurements]
        setting = "; ".join(f"{name}: {value}" for name, value in self.setting.items())
        sections = [page.format_table(TITLES, rows), LEGEND, f"{setting}."]
        sections.append(f"```text\n{self.devices}\n```")
        if self.failures:
            sections.append(f"Failed: {', '.join(self.failures)}. See logs.txt.")
        return "\n\n".join(sections)

    def format_cells(self, row: Row) -> list[str]:
        ours = self.measurements[row.ours]
        peer = self.measurements.get(row.peer, {})
        comparison = ["", "", ""]
        if peer:
            # Noise can make a pause negative.
            has_ratio = min(peer["seconds"], ours["seconds"]) > 0
            speed = f"{peer['seconds'] / ours['seconds']:.2f}" if has_ratio else ""
            comparison = [row.peer_title, format_seconds(peer["seconds"]), speed]
        busy = "" if ours.get("busy") is None else f"{100 * ours['busy']:.0f} %"
        memory = (f"{side['mib'] / 1024:.1f}" if side.get("mib") else "" for side in (ours, peer))
        return [row.title, format_seconds(ours["seconds"]), *comparison, busy, *memory]


def find_version(package: str) -> str:
    try:
        return importlib.metadata.version(package)
    except importlib.metadata.PackageNotFoundError:
        return "none"


def format_seconds(seconds: float) -> str:
    if seconds >= 2:
        return f"{seconds:.1f} s"
    return f"{1000 * seconds:.{2 if seconds < 0.01 else 1}f} ms"
