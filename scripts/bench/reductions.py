"""Prints the CPU time of a training step with each reduction.

python3 reductions.py RINGLEADER DATA
"""

import argparse
import json
import statistics
import subprocess

REDUCTIONS = ("exact32", "exact24", "exact64", "exact16")
SHARDS = 4
LAPS = 5


def measure_step(ringleader: str, data: str, reduction: str, users: int) -> float:
    """Returns the CPU seconds of a step."""
    command = [ringleader, "bench", "train", "--data", data, "--steps", "20", "--json"]
    for field in (
        f"reduction={reduction}",
        f"shards={SHARDS}",
        f"users_per_shard={users // SHARDS}",
    ):
        command += ["--set", "what." + field]
    return float(json.loads(subprocess.check_output(command))["cpu_s"])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("ringleader")
    parser.add_argument("data")
    options = parser.parse_args()
    print("| users a step |", " | ".join(REDUCTIONS), "|\n|---|" + "---|" * len(REDUCTIONS))
    for users in (64, 512):
        laps = [
            [measure_step(options.ringleader, options.data, r, users) for r in REDUCTIONS]
            for _ in range(LAPS)
        ]
        cells = [f"1.00 ({statistics.median(lap[0] for lap in laps):.3f} s)"]
        for i in range(1, len(REDUCTIONS)):
            ratios = [lap[i] / lap[0] for lap in laps]
            cells.append(f"{statistics.median(ratios):.2f} ({min(ratios):.2f}-{max(ratios):.2f})")
        print(f"| {users} |", " | ".join(cells), "|")


if __name__ == "__main__":
    main()
