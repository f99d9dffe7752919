"""Trains the job of `job init` on data sets, and prints tables of docs/internals/quality.md.

    python scripts/bench/defaults.py OUT DATA...               the job, its parts and a baseline
    python scripts/bench/defaults.py OUT DATA... --variants    other settings, by their towers

Give the second form data sets that are cut before the evaluation window. OUT keeps finished runs.
"""

import argparse
import json
import os
import subprocess
from pathlib import Path
from typing import Any

BINARY = os.environ.get("RINGLEADER", str(Path(__file__).resolve().parents[2] / "bin/ringleader"))
VARIANTS = [(0, "one"), (1, "one"), (0, "equal"), (1, "equal")]  # pause_hours and newest_weight


def measure(binary: str, run: Path, data: Path, fields: list[str], *flags: str) -> dict[str, Any]:
    """Trains the binary's default job with some other fields, and returns its evaluation."""
    report, job = run / "evaluation.json", run / "job.yaml"
    if not report.exists():
        run.mkdir(parents=True, exist_ok=True)
        fitted = [f"--data={data}"] if binary == BINARY else []
        job.write_bytes(subprocess.check_output([binary, "job", "init", *fitted]))
        changes = [f"--set={x}" for x in [f"what.data={data}", "how.deadlines.hang=1m", *fields]]
        for command in (
            ["local", str(job), f"--dir={run}/run", *changes],
            ["evaluate", f"{run}/run", f"--data={data}", f"--json={report}", *flags],
        ):
            subprocess.run([binary, *command], check=True, stdout=subprocess.DEVNULL)
    return dict(json.loads(report.read_text()))


def format_recalls(result: dict[str, Any]) -> str:
    both = result["recall_at_10"], result["new_only"]["recall_at_10"]
    return " / ".join(f"{recall:.3f}".lstrip("0") for recall in both)


def format_lead(rival: dict[str, Any]) -> str:
    low, high = rival["model_minus"]["interval"]
    return f"{low:+.3f} to {high:+.3f}".replace("0.", ".")


def compare_variants(out: Path, data: Path) -> dict[str, str]:
    cells = {}
    for hours, weight in VARIANTS:
        fields = [f"what.loss.pause_hours={hours}", f"what.loss.newest_weight={weight}"]
        fields += ["what.steps=300", "what.negatives.min_unmasked=0"]
        run = out / f"{data.name}-{hours}-{weight}"
        report = measure(BINARY, run, data, fields, "--towers-only", "--no-baselines")
        cells[f"{hours} h, `{weight}`"] = format_recalls(report)
    return cells


def compare_parts(out: Path, data: Path, before: str | None) -> dict[str, str]:
    cells = {}
    if before:
        old = measure(before, out / f"{data.name}-before", data, [], "--no-baselines")
        cells["before"] = format_recalls(old)
    new = measure(BINARY, out / f"{data.name}-today", data, [])
    baselines = new["baselines"]
    towers, terms = baselines.pop("towers_alone"), baselines.pop("terms_alone")
    best = max(baselines, key=lambda name: baselines[name]["recall_at_10"])
    return cells | {
        "model": format_recalls(new),
        "towers alone": format_recalls(towers),
        "terms alone": format_recalls(terms),
        "lead over the terms": format_lead(terms),
        "best baseline": f"{format_recalls(baselines[best])} `{best}`",
        "lead over the baseline": format_lead(baselines[best]),
        "trend": f"{new['terms'].get('trend_hours', 168)} h",
    }


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("out", type=Path)
    parser.add_argument("data", type=Path, nargs="+")
    table = parser.add_mutually_exclusive_group()
    table.add_argument("--variants", action="store_true")
    table.add_argument("--before", metavar="BINARY", help="add the job of another version")
    args = parser.parse_args()
    for i, data in enumerate(args.data):
        places = args.out.resolve(), data.resolve()
        cells = compare_variants(*places) if args.variants else compare_parts(*places, args.before)
        if i == 0:
            print("| data set | " + " | ".join(cells) + " |\n|---" + "|---" * len(cells) + "|")
        print(f"| {data.name} | " + " | ".join(cells.values()) + " |", flush=True)


if __name__ == "__main__":
    main()
