"""Reads and writes the measured parts of a page, and describes where they were measured."""

from __future__ import annotations

import datetime
import importlib.metadata
import os
import platform
import subprocess
import tempfile
from collections.abc import Sequence
from pathlib import Path

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[1]
BENCHMARKS = ROOT / "docs/internals/benchmarks.md"


def machine() -> str:
    """Describes the processor, its caches and the kernel."""
    caches = []
    for index in sorted(Path("/sys/devices/system/cpu/cpu0/cache").glob("index*")):
        kind, level, size = ((index / n).read_text().strip() for n in ("type", "level", "size"))
        if kind == "Unified":
            caches.append(f"L{level} {size}")
    lines = Path("/proc/cpuinfo").read_text().splitlines()
    names = {line.partition(":")[2].strip() for line in lines if line.startswith("model name")}
    processor = ", ".join(names) or platform.machine()
    cpus = len(os.sched_getaffinity(0))
    sizes = ", ".join(caches) or "caches unknown"
    return f"{processor}, {cpus} CPUs, {sizes}; Linux {platform.release()}"


def list_instructions() -> list[str]:
    """Returns the processor's vector instructions that matter to matrix products."""
    flags = Path("/proc/cpuinfo").read_text().split()
    names = {
        "avx2": "AVX2",
        "avx512f": "AVX-512",
        "avx512_bf16": "AVX-512 BF16",
        "amx_bf16": "AMX",
        "asimd": "NEON",
    }
    return [name for flag, name in names.items() if flag in flags]


def describe_instructions() -> str:
    return f"The processor has {', '.join(list_instructions()) or 'no known vector instructions'}."


def read_version(ringleader: str | Path) -> str:
    return subprocess.check_output([ringleader, "version"], text=True).split()[1]


def describe_run(ringleader: str | Path) -> str:
    """Returns a sentence with the date, the machine, and the versions of both sides."""
    ours = read_version(ringleader)
    theirs = importlib.metadata.version("torch")
    return f"Measured on {datetime.date.today()}: {machine()}; Ringleader {ours}, PyTorch {theirs}."


def format_row(cells: Sequence[str]) -> str:
    return f"| {' | '.join(cells)} |"


def format_table(titles: Sequence[str], rows: Sequence[Sequence[str]]) -> str:
    rule = "|---" * len(titles) + "|"
    return "\n".join([format_row(titles), rule, *map(format_row, rows)])


def split_page(file: Path, part: str) -> tuple[str, str, str]:
    """Returns the text up to a part's first marker, the part, and the text from its second one."""
    begin = f"<!-- {part}: begin -->"
    end = f"<!-- {part}: end -->"
    before, found, rest = file.read_text().partition(begin)
    inside, ended, after = rest.partition(end)
    if not found or not ended:
        raise SystemExit(f"{file} has no lines {begin} and {end} for the figures to stand between")
    return before + begin, inside, end + after


def read_table(file: Path, part: str) -> list[dict[str, str]]:
    """Returns the rows of a part's table, each with its cells by the titles of the columns."""
    _, inside, _ = split_page(file, part)
    lines = [line for line in inside.splitlines() if line.startswith("|")]
    rows = [[cell.strip() for cell in line.split("|")[1:-1]] for line in lines]
    return [dict(zip(rows[0], row, strict=True)) for row in rows[2:]]


def write(file: str | Path, part: str, text: str) -> None:
    """Replaces the text between the markers of a part."""
    file = Path(file)
    before, _, after = split_page(file, part)
    with tempfile.NamedTemporaryFile("w", dir=file.parent, delete=False) as temporary:
        temporary.write(f"{before}\n\n{text.strip()}\n\n{after}")
    os.chmod(temporary.name, 0o644)
    os.replace(temporary.name, file)
