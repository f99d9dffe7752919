"""Times a ranker's training step beside PyTorch, with and without own features.

    make bench-ranker BENCH="[--rounds 5] [--dry-run]"

It needs torch and a C++ compiler. Without --dry-run, the table goes to the manual.
"""

import argparse
import json
import multiprocessing
import os
import re
import statistics
import tempfile
from concurrent.futures import ProcessPoolExecutor
from pathlib import Path
from typing import Any

import allocator
import page
import ranker_peer
import torch
from random_shop import ACTIONS, CATEGORIES, NUMBERS, SHOWN, import_shop, run_ringleader, write_shop

STEPS = 60  # of a round
TITLES = ["own features", "parameters", "instructions"]
TITLES += ["Ringleader, ms", "PyTorch, ms", "compiled, ms", "speed"]
# PyTorch's libraries and Go's runtime read these when they start.
ONLY_AVX2 = {
    "ATEN_CPU_CAPABILITY": "avx2",
    "MKL_ENABLE_INSTRUCTIONS": "AVX2",
    "ONEDNN_MAX_CPU_ISA": "AVX2",
    "GODEBUG": "cpu.avx512f=off",
}


def list_train_arguments(binary: Path, data: Path) -> list[str]:
    """Returns the command that times the job of `job init`, with the transformer as its tower."""
    job = run_ringleader(binary, "job", "init", f"--data={data}", "--task=rank")
    values = dict(re.findall(r"^ +(\w+): (\S+)", job, re.MULTILINE))
    arguments = ["bench", "train", f"--data={data}", "--task=rank", "--threads=1", "--json=-"]
    for field in "shards", "users_per_shard", "reduction", "ranker.user", "ranker.mask_hours":
        arguments.append(f"--set=what.{field}={values[field.rpartition('.')[2]]}")
    return [*arguments, "--set=what.ranker.tower=transformer", f"--steps={STEPS}"]


def read_sizes(data: Path, report: dict[str, Any]) -> ranker_peer.Sizes:
    """Returns the sizes of the step that Ringleader has reported."""
    meta = json.loads((data / "dataset.json").read_text())
    ranking = meta["ranking"]
    features = ranking.get("features", {"numbers": [], "categories": []})
    return ranker_peer.Sizes(
        items=meta["items"],
        vector=ranking["user_vectors"][0]["dim"],
        interests=ranking["interests"] + 1,  # one more for new items
        surfaces=len(ranking["surfaces_vocabulary"]),
        actions=len(meta["positive"]),
        labels=len(ranking["labels_vocabulary"]),
        counters=len(ranking["counters"]),
        ramps=sum(len(number["edges"]) for number in features["numbers"]),
        categories=len(features["categories"]),
        category_rows=sum(len(category["values"]) + 1 for category in features["categories"]),
        requests=report["users"],
        shown=report["impressions"] // report["users"],
        past=report["tokens"] // report["users"],
    )


def check_peer(peer: ranker_peer.Trainer, report: dict[str, Any]) -> None:
    if peer.count_parameters() != report["parameters"]:
        counts = f"{peer.count_parameters()} parameters, and ours {report['parameters']}"
        raise SystemExit(f"ranker.py: PyTorch's network has {counts}")


def format_range(values: list[float], digits: int) -> str:
    low, median, high = min(values), statistics.median(values), max(values)
    return f"{median:.{digits}f} ({low:.{digits}f}-{high:.{digits}f})"


def measure_row(binary: Path, data: Path, rounds: int, isa: str) -> list[str]:
    """Returns the cells behind a row's title. The three programs take turns."""
    torch.set_num_threads(1)
    allocator.keep_freed_memory()
    arguments = list_train_arguments(binary, data) + ([f"--set=what.isa={isa}"] if isa else [])
    report = json.loads(run_ringleader(binary, *arguments))
    sizes = read_sizes(data, report)
    if (sizes.shown, sizes.past) != (SHOWN, ACTIONS):
        raise SystemExit(f"ranker.py: the steps are not full, so PyTorch would do less: {sizes}")
    peers = [ranker_peer.Trainer(sizes, compiled) for compiled in (False, True)]
    check_peer(peers[0], report)
    times = []
    for _ in range(rounds):
        seconds = [json.loads(run_ringleader(binary, *arguments))["cpu_s_mean"]]
        seconds += [peer.time_steps(STEPS) for peer in peers]
        times.append(seconds)
    medians = [f"{1000 * statistics.median(column):.1f}" for column in zip(*times, strict=True)]
    speeds = [min(theirs) / ours for ours, *theirs in times]
    instructions = "AVX2 only" if isa else "all"
    return [f"{report['parameters']:,}", instructions, *medians, format_range(speeds, 2)]


def measure_table(binary: Path, shops: dict[str, Path], rounds: int) -> list[list[str]]:
    """Measures with all instructions, and then with AVX2 only, each in a new process."""
    rows = []
    for isa in ["", "avx2"] if "AVX-512" in page.list_instructions() else [""]:
        os.environ.update(ONLY_AVX2 if isa else {})
        with ProcessPoolExecutor(1, multiprocessing.get_context("spawn")) as child:
            for title, data in shops.items():
                rows.append([title, *child.submit(measure_row, binary, data, rounds, isa).result()])
                print(page.format_row(rows[-1]), flush=True)
    return rows


def main() -> None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--ringleader", default=page.ROOT / "bin/ringleader", type=Path)
    parser.add_argument("--rounds", type=int, default=5, choices=range(1, 20))
    parser.add_argument("--out", default=page.BENCHMARKS)
    parser.add_argument("--dry-run", action="store_true", help="only print the table")
    options = parser.parse_args()
    binary = options.ringleader.resolve()
    print(page.format_table(TITLES, []), flush=True)
    with tempfile.TemporaryDirectory() as folder:
        write_shop(Path(folder))
        shops = {
            title: import_shop(binary, Path(folder), has_features=title != "none")
            for title in ("none", f"{NUMBERS} numbers, {CATEGORIES} categories")
        }
        rows = measure_table(binary, shops, options.rounds)
    if not options.dry_run:
        timing = f"Medians of {options.rounds} rounds of {STEPS} steps, and the speed's range."
        table = page.format_table(TITLES, rows)
        setting = f"{page.describe_run(binary)} {page.describe_instructions()}"
        page.write(options.out, "ranker", f"{setting} {timing}\n\n{table}")


if __name__ == "__main__":
    main()
