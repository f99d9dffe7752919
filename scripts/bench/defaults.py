"""Trains the job of `job init` on data sets, and prints tables of docs/internals/quality.md.

    python scripts/bench/defaults.py OUT DATA...               the job, its parts and two rivals
    python scripts/bench/defaults.py OUT DATA... --variants    other settings, by their towers

The first form needs the packages of scripts/ranking/requirements.txt.
Give the second form data sets that are cut before the evaluation window. OUT keeps finished runs.
"""

import argparse
import json
import os
import subprocess
from pathlib import Path
from typing import Any

BINARY = os.environ.get("RINGLEADER", str(Path(__file__).resolve().parents[2] / "bin/ringleader"))
PARTS = ["counts_alone", "towers_alone", "towers_with_terms"]
VARIANTS = [(0, "one"), (1, "one"), (0, "equal"), (1, "equal")]  # pause_hours and newest_weight


def measure(binary: str, run: Path, data: Path, fields: list[str], *flags: str) -> dict[str, Any]:
    """Trains the binary's default job with some other fields, and returns its evaluation."""
    report, job = run / "evaluation.json", run / "job.yaml"
    if not report.exists():
        run.mkdir(parents=True, exist_ok=True)
        fitted = [f"--data={data}"] if binary == BINARY else []
        job.write_bytes(subprocess.check_output([binary, "job", "init", *fitted]))
        changes = [f"--set={x}" for x in [f"what.data={data}", "how.deadlines.hang=1m", *fields]]
        if not (run / "trained").exists():
            command = ["local", str(job), f"--dir={run}/run", *changes]
            subprocess.run([binary, *command], check=True, stdout=subprocess.DEVNULL)
            (run / "trained").touch()
        command = ["evaluate", f"{run}/run", f"--data={data}", f"--json={report}", *flags]
        subprocess.run([binary, *command], check=True, stdout=subprocess.DEVNULL)
    return dict(json.loads(report.read_text()))


def format_recalls(result: dict[str, Any]) -> str:
    both = result["recall_at_10"], result["new_only"]["recall_at_10"]
    return " / ".join(f"{recall:.3f}".lstrip("0") for recall in both)


def format_leads(rival: dict[str, Any]) -> str:
    both = rival["model_minus"]["interval"], rival["model_minus"]["new_only"]["interval"]
    return " / ".join(f"{low:+.3f} to {high:+.3f}".replace("0.", ".") for low, high in both)


def measure_trees(report: Path, data: Path) -> dict[str, Any]:
    if not report.exists():
        import boosted

        report.write_text(json.dumps(boosted.measure(data)))
    return dict(json.loads(report.read_text()))


def compare_variants(out: Path, data: Path) -> dict[str, str]:
    cells = {}
    for hours, weight in VARIANTS:
        fields = [f"what.loss.pause_hours={hours}", f"what.loss.newest_weight={weight}"]
        fields += ["what.steps=300", "what.negatives.min_unmasked=0"]
        run = out / f"{data.name}-{hours}-{weight}"
        report = measure(BINARY, run, data, fields, "--towers-only", "--no-baselines")
        cells[f"{hours} h, `{weight}`"] = format_recalls(report)
    return cells


def measure_default(out: Path, data: Path) -> tuple[dict[str, Any], dict[str, Any]]:
    """Returns the default job's report, and the rows to compare it with, by their headings."""
    report = measure(BINARY, out / f"{data.name}-today", data, [], "--count-all-users")
    rows = report["baselines"]
    del rows["terms_alone"]
    rivals = {name.replace("_", " "): rows.pop(name) for name in PARTS}
    best = max(rows, key=lambda name: rows[name]["recall_at_10"])
    new = max(rows, key=lambda name: rows[name]["new_only"]["recall_at_10"])
    rivals["best baseline"] = rows[best] | {
        "names": " / ".join(f"`{name}`" for name in dict.fromkeys([best, new])),
        "new_only": rows[new]["new_only"],
        "model_minus": rows[best]["model_minus"]
        | {"new_only": rows[new]["model_minus"]["new_only"]},
    }
    return report, rivals


def compare_leads(out: Path, data: Path) -> dict[str, str]:
    report, rivals = measure_default(out, data)
    return {name: format_leads(row) for name, row in rivals.items()} | {
        "which baseline": rivals["best baseline"]["names"],
        "towers' weight": "{towers:g} / {towers_new_only:g}".format(**report["score"]),
        "counts' weight": "{:g} / {:g}".format(*report["score"]["mix"]["counts"]),
        "related items' weight": "{:g} / {:g}".format(*report["score"]["mix"]["related"]),
    }


def compare_parts(out: Path, data: Path, before: str | None) -> dict[str, str]:
    cells = {}
    if before:
        old = measure(before, out / f"{data.name}-before", data, [], "--no-baselines")
        cells["before"] = format_recalls(old)
    report, rivals = measure_default(out, data)
    trees = measure_trees(out / f"{data.name}-today/lightgbm.json", data)
    if trees["users"] != report["users"]:
        raise SystemExit(f"{data}: LightGBM has {trees['users']} users; want {report['users']}")
    rows = {"model": report, **rivals, "LightGBM": trees}
    cells["users"] = f"{report['users']:,}"
    return cells | {name: format_recalls(row) for name, row in rows.items()}


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("out", type=Path)
    parser.add_argument("data", type=Path, nargs="+")
    table = parser.add_mutually_exclusive_group()
    table.add_argument("--variants", action="store_true")
    table.add_argument("--leads", action="store_true", help="print the intervals of the leads")
    table.add_argument("--before", metavar="BINARY", help="add the job of another version")
    args = parser.parse_args()
    for i, data in enumerate(args.data):
        places = args.out.resolve(), data.resolve()
        if args.variants or args.leads:
            cells = (compare_variants if args.variants else compare_leads)(*places)
        else:
            cells = compare_parts(*places, args.before)
        if i == 0:
            print("| data set | " + " | ".join(cells) + " |\n|---" + "|---" * len(cells) + "|")
        print(f"| {data.name} | " + " | ".join(cells.values()) + " |", flush=True)


if __name__ == "__main__":
    main()
