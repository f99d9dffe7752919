"""Repeats the table of MovieLens-1M and Amazon Beauty in docs/internals/quality.md.

    python scripts/bench/published.py LOGS OUT

LOGS has NAME-log.csv (user, item, time in seconds, in the order of the actions) and NAME-titles.csv
(item, title) for each of DATA. docs/records/published.md says where they come from. OUT gets the data
sets, runs and reports; a second call continues where the first one ended.
"""

import argparse
import json
import os
import resource
import statistics
import subprocess
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[2]
# The job file, and the horizon in days of the dense all-action loss.
DATA = {"movielens-1m": ("movielens-published.yaml", 0.001), "amazon2014-beauty": ("beauty-published.yaml", 28)}
OBJECTIVES = ("sasrec", "dense_all_action_exact")
SCORES = {"towers": ["--towers-only"], "whole": []}
METRICS = (("hit_rate_at_10", "hit_rate_interval"), ("ndcg_at_10", "ndcg_interval"))


def run_command(*args: object) -> float:
    """Runs ringleader, and returns the CPU seconds of all its processes."""
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    program = os.environ.get("RINGLEADER", ROOT / "bin/ringleader")
    subprocess.run([program, *map(str, args)], check=True, stdout=subprocess.DEVNULL)
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    return after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime


def measure_run(out: Path, name: str, objective: str, seed: int) -> dict[str, Any]:
    """Trains one model, and evaluates it on the last item of each user."""
    run, data = out / f"{name}-{objective}-{seed}", out / name
    stored = run.with_suffix(".json")
    if not stored.exists():
        job, horizon = DATA[name]
        fields = [f"data={data}", f"seed={seed}", f"loss.objective={objective}"]
        if objective != "sasrec":
            fields.append(f"loss.horizon_days={horizon}")
        options = [f"--set=what.{field}" for field in fields] + ([f"--resume={run}"] if run.exists() else [])
        result: dict[str, Any] = {"cpu_s": run_command("local", "--job", ROOT / "examples" / job, "--dir", run, *options)}
        for score, flags in SCORES.items():
            report = run / f"{score}.json"
            run_command("evaluate", "--checkpoint", run, "--data", data, "--no-baselines", "--json", report, *flags)
            result[score] = json.loads(report.read_text())["new_only"]
        stored.write_text(json.dumps(result))
    return dict(json.loads(stored.read_text()))


def format_cell(figures: list[dict[str, Any]], metric: str, interval: str) -> str:
    """The mean over seeds, the mean half width of the 95 % intervals, and each seed's figure."""
    values = [f[metric] for f in figures]
    half = statistics.mean((f[interval][1] - f[interval][0]) / 2 for f in figures)
    return f"{statistics.mean(values):.3f} ± {half:.3f} ({', '.join(f'{v:.3f}' for v in values)})".replace("0.", ".")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("logs", type=Path)
    parser.add_argument("out", type=Path)
    parser.add_argument("--seeds", type=int, default=3)
    args = parser.parse_args()
    out = args.out.resolve()
    for name in DATA:
        if not (out / name / "dataset.json").exists():
            run_command("data", "import", args.logs / f"{name}-log.csv", "--items", args.logs / f"{name}-titles.csv",
                        "--item-text", "title", "--split", "leave-one-out", "--out", out / name)
    print("| data | objective | score | HR@10 | NDCG@10 | CPU seconds of a run |\n|---|---|---|---|---|---|")
    for objective in OBJECTIVES:
        for name in DATA:
            results = [measure_run(out, name, objective, seed + 1) for seed in range(args.seeds)]
            seconds = statistics.mean(r["cpu_s"] for r in results)
            for score in SCORES:
                cells = " | ".join(format_cell([r[score] for r in results], *metric) for metric in METRICS)
                print(f"| {name} | `{objective}` | {score} | {cells} | {seconds:.0f} |", flush=True)


if __name__ == "__main__":
    main()
