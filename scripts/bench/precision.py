"""Times PinnerFormer in bfloat16 beside float32 and compiled PyTorch, on one thread.

    make bench-precision BENCH="[--rounds 3] [--dry-run]"

It needs torch and a C++ compiler. Without --dry-run, the table goes to the manual.
"""

import argparse
import statistics
import sys
from typing import Any

import default_job
import page
import run

TITLES = ["workload", "instructions", "float32, ms", "bfloat16, ms", "relative to float32"]
TITLES += ["speed against PyTorch"]
PRECISIONS = "float32", "bfloat16"
LARGE_STEPS = "4"


def list_default_runs(ringleader: str, data: str, *flags: str) -> list[run.Run]:
    command = default_job.candidates(ringleader, data)[0][0].command
    return [run.Run(p, [*command, *flags, f"--set=what.precision={p}"]) for p in PRECISIONS]


def list_large_runs(ringleader: str) -> list[run.Run]:
    """Returns three of the runs of `make bench`."""
    sizes = ["--threads", "1", "--steps", LARGE_STEPS]
    ours = [ringleader, "bench", "step", *sizes, "--json", "-"]
    theirs = [sys.executable, str(run.HERE / "step.py"), *sizes, "--attention", "sdpa", "--compile"]
    runs = [run.Run(p, [*ours, "--dtype", p]) for p in PRECISIONS]
    return [*runs, run.Run("PyTorch", [*theirs, "--dtype", "bfloat16"])]


def read_seconds(result: dict[str, Any]) -> float:
    return float(result["cpu_s"])


def measure_cells(runs: list[run.Run], rounds: int) -> list[str]:
    """Returns the figures of a row. The programs take turns."""
    for _ in range(rounds):
        for each in runs:
            each.once(threads=1)
    whole, half, *peer = runs
    times = [statistics.median(map(read_seconds, each.results)) for each in (whole, half)]
    speed = run.ratio(peer[0], half, read_seconds) if peer else ""
    return [*(f"{1000 * t:.0f}" for t in times), run.ratio(half, whole, read_seconds), speed]


def main() -> None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--ringleader", default=str(page.ROOT / "bin/ringleader"))
    parser.add_argument("--rounds", type=int, default=3, choices=range(1, 20))
    parser.add_argument("--out", default=page.BENCHMARKS)
    parser.add_argument("--dry-run", action="store_true", help="only print the table")
    options = parser.parse_args()
    binary, data, instructions = options.ringleader, run.shipped(options), page.list_instructions()
    workloads = {("default job", "all"): list_default_runs(binary, data)}
    if "AVX-512" in instructions:
        limit = "--set=what.isa=avx2"
        workloads["default job", "AVX2 only"] = list_default_runs(binary, data, limit)
    # Without instructions for bfloat16, PyTorch takes a minute for a step.
    has_bfloat16 = "AVX-512 BF16" in instructions
    workloads["large step", "all"] = list_large_runs(binary)[: 3 if has_bfloat16 else 2]
    rows = []
    print(page.format_table(TITLES, []), flush=True)
    for titles, runs in workloads.items():
        rows.append([*titles, *measure_cells(runs, options.rounds)])
        print(page.format_row(rows[-1]), flush=True)
    if not options.dry_run:
        setting = f"{page.describe_run(binary)} {page.describe_instructions()}"
        timing = f"Medians of {options.rounds} rounds, with the ratios' range."
        table = page.format_table(TITLES, rows)
        page.write(options.out, "precision", f"{setting} {timing}\n\n{table}")


if __name__ == "__main__":
    main()
