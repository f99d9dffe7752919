"""Writes the README's figures of speed from the tables of the manual. It measures nothing.

python3 summary.py [--page FILE] [--out FILE]
"""

import argparse
import statistics
from pathlib import Path

import page
from races import MODELS

LINK = page.BENCHMARKS.relative_to(page.ROOT)
TITLES = ["task", "compared with", "speed"]
NAMES = {"gpt": "GPT", "resnet": "ResNet-18", "clicks": "a click model", "deepfm": "DeepFM"}
EQUAL_BATCHES, ONE_BATCH = "equal micro-batches", "one large batch"

Row = dict[str, str]


def format_range(speeds: list[float]) -> str:
    low = f"{min(speeds):.2f}"
    high = f"{max(speeds):.2f}"
    return low if low == high else f"{low}\N{EN DASH}{high}"


def format_mean(rows: list[Row], column: str) -> str:
    speeds = [float(row[column]) for row in rows]
    return f"{statistics.geometric_mean(speeds):.2f} ({format_range(speeds)})"


def summarize_programs(rows: list[Row]) -> list[list[str]]:
    group = [row for row in rows if row["program"] in MODELS and row["workers"] == "2"]
    task = f"[{name_models(rows)}]({LINK}#steps-of-programs), on two workers"
    return [
        [task, "DDP, same micro-batches", format_mean(group, EQUAL_BATCHES)],
        ["", "DDP, one large batch", format_mean(group, ONE_BATCH)],
    ]


def name_models(rows: list[Row]) -> str:
    measured = {row["program"] for row in rows}
    *others, last = (NAMES[program] for program in MODELS if program in measured)
    return f"{', '.join(others)} and {last}"


def summarize_pinnerformer(rows: list[Row]) -> list[list[str]]:
    task = f"[PinnerFormer]({LINK}#a-job-with-default-settings), on one thread"
    speeds = [float(row["PyTorch, same loss"].split()[0]) for row in rows]
    return [[task, "PyTorch with the same loss", format_range(speeds)]]


def summarize_speeds(task: str, peer: str, rows: list[Row]) -> list[list[str]]:
    """Returns one line with the range of a table's speeds, or none if the table is empty."""
    speeds = [float(row["speed"].split()[0]) for row in rows]
    return [[task, peer, format_range(speeds)]] if speeds else []


def main() -> None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--page", default=page.BENCHMARKS, type=Path)
    parser.add_argument("--out", default=page.ROOT / "README.md")
    options = parser.parse_args()
    ranker = f"[The ranker]({LINK}#the-rankers-step), on one thread"
    start = f"[Time to the first step]({LINK}#time-to-the-first-step), on two workers"
    rows = summarize_programs(page.read_table(options.page, "race"))
    rows += summarize_speeds(start, "torchrun", page.read_table(options.page, "start"))
    rows += summarize_pinnerformer(page.read_table(options.page, "default job"))
    rows += summarize_speeds(ranker, "PyTorch", page.read_table(options.page, "ranker"))
    page.write(options.out, "speed", page.format_table(TITLES, rows))


if __name__ == "__main__":
    main()
