"""Repeats the table of MovieLens-1M and Amazon Beauty in docs/internals/quality.md.

    python scripts/bench/published.py LOGS OUT

LOGS has the folders movielens-1m and amazon2014-beauty, which examples/data/seqrec.py writes. OUT
gets the data sets, runs and reports; a second call keeps the runs that the first one has finished.
"""

import argparse
import json
import os
import random
import resource
import shutil
import statistics
import subprocess
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[2]
SHUFFLED = "-shuffled"  # a user's ratings of one second are in random order, not in the file's
JOBS = {
    "movielens-1m" + SHUFFLED: "movielens-published.yaml",
    "movielens-1m": "movielens-published.yaml",
    "amazon2014-beauty": "beauty-published.yaml",
}
# The data set, the name of the row, and the fields of "what" that differ from the job file.
ROWS: list[tuple[str, str, list[str]]] = [
    ("movielens-1m" + SHUFFLED, "dense", []),
    ("movielens-1m", "dense", []),
    ("amazon2014-beauty", "dense", []),
    ("amazon2014-beauty", "dense-bfloat16", ["precision=bfloat16"]),
    ("amazon2014-beauty", "sasrec", ["loss.objective=sasrec", "loss.horizon_days=3650"]),
]
SCORES = {
    "towers": ["--towers-only"],
    "whole": [],
    "towers, second last item": ["--towers-only", "--protocol=second-last-item"],
}
METRICS = (("hit_rate_at_10", "hit_rate_interval"), ("ndcg_at_10", "ndcg_interval"))


def run_command(*args: object) -> float:
    """Runs ringleader, and returns the CPU seconds of all its processes."""
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    program = os.environ.get("RINGLEADER", ROOT / "bin/ringleader")
    subprocess.run([program, *map(str, args)], check=True, stdout=subprocess.DEVNULL)
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    return after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime


def import_log(folder: Path, data: Path) -> None:
    log = folder / "log.csv"
    if data.name.endswith(SHUFFLED):  # the import sorts by time, and keeps the order of ties
        header, *rows = log.read_text().splitlines(keepends=True)
        random.Random(1).shuffle(rows)
        data.parent.mkdir(parents=True, exist_ok=True)
        log = data.with_suffix(".csv")
        log.write_text(header + "".join(rows))
    items = ["--items", folder / "titles.csv", "--item-text", "title"]
    run_command("data", "import", log, *items, "--split", "leave-one-out", "--out", data)


def measure_run(out: Path, name: str, row: str, changes: list[str], seed: int) -> dict[str, Any]:
    """Trains one model, and evaluates it."""
    run, data = out / f"{name}-{row}-{seed}", out / name
    stored = run.with_suffix(".json")
    if not stored.exists():
        job = ROOT / "examples" / JOBS[name]
        fields = [f"data={data}", f"seed={seed}", *changes]
        options = [f"--set=what.{field}" for field in fields] + ["--set=how.deadlines.hang=1m"]
        shutil.rmtree(run, ignore_errors=True)  # of an interrupted call
        result: dict[str, Any] = {
            "cpu_s": run_command("local", "--job", job, "--dir", run, *options)
        }
        for score, flags in SCORES.items():
            report = run / "evaluation.json"
            inputs = ["--checkpoint", run, "--data", data]
            run_command("evaluate", *inputs, "--no-baselines", "--json", report, *flags)
            result[score] = json.loads(report.read_text())["new_only"]
        stored.write_text(json.dumps(result))
    return dict(json.loads(stored.read_text()))


def format_cell(figures: list[dict[str, Any]], metric: str, interval: str) -> str:
    """The mean over seeds, the mean half width of the 95 % intervals, and each seed's figure."""
    values = [f[metric] for f in figures]
    half = statistics.mean((f[interval][1] - f[interval][0]) / 2 for f in figures)
    seeds = ", ".join(f"{v:.3f}" for v in values)
    return f"{statistics.mean(values):.3f} ± {half:.3f} ({seeds})".replace("0.", ".")


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("logs", type=Path)
    parser.add_argument("out", type=Path)
    parser.add_argument("--seeds", type=int, default=3)
    parser.add_argument("--only", choices=JOBS, help="one data set")
    args = parser.parse_args()
    out = args.out.resolve()
    for name in JOBS:
        if not (out / name / "dataset.json").exists():
            import_log(args.logs / name.removesuffix(SHUFFLED), out / name)
    print("| data | row | score | HR@10 | NDCG@10 | CPU seconds |\n|---|---|---|---|---|---|")
    for name, row, changes in ROWS:
        if args.only not in (None, name):
            continue
        results = [measure_run(out, name, row, changes, seed + 1) for seed in range(args.seeds)]
        seconds = statistics.mean(r["cpu_s"] for r in results)
        for score in SCORES:
            cells = " | ".join(
                format_cell([r[score] for r in results], *metric) for metric in METRICS
            )
            print(f"| {name} | {row} | {score} | {cells} | {seconds:.0f} |", flush=True)


if __name__ == "__main__":
    main()
