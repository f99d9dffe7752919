"""Compares the job of `ringleader job init` with the same job in PyTorch, by the CPU time of a token
on one thread. Rewrites a section of docs/internals/benchmarks.md.

  make bench-default-job BENCH="[--data FOLDER ...] [--rounds 3] [--dry-run]"

--data adds data sets that ringleader imported to the included one.
"""

import argparse
import re
import statistics
import subprocess
import sys
from typing import Any

import page
import run

import dataset

# The flags of each of PyTorch's columns, and the batchings that it tries. Compiling one takes
# minutes, and padding is never the fastest.
PEERS = {
    "PyTorch, same loss": (["--targets=all"], ["padded", "bucketed", "packed"]),
    "PyTorch, sampled loss": (["--targets=sampled"], ["padded", "bucketed", "packed"]),
    "sampled and compiled": (["--targets=sampled", "--compile"], ["bucketed", "packed"]),
}
COLUMNS = ["`job init`", "24 shards", *PEERS]


def arguments() -> argparse.Namespace:
    p = argparse.ArgumentParser()
    p.add_argument("--ringleader", default=str(run.ROOT / "bin" / "ringleader"))
    p.add_argument(
        "--data", action="append", default=[], help="folder of an imported data set (repeatable)"
    )
    p.add_argument("--rounds", type=int, default=3)
    p.add_argument("--out", default=page.BENCHMARKS)
    p.add_argument("--dry-run", action="store_true", help="print the section, leave --out as it is")
    o = p.parse_args()
    if o.rounds < 1:
        p.error(f"--rounds {o.rounds}: want at least 1")
    return o


def template_fields(ringleader: str) -> dict[str, str]:
    """Returns the fields in which the steps of `job init` differ from those of the defaults."""
    text = subprocess.run(
        [ringleader, "job", "init"], check=True, capture_output=True, text=True
    ).stdout
    fields = ["shards", "users_per_shard", "reduction"]
    fields += ["loss.pause_hours", "loss.newest_weight", "negatives.min_unmasked"]
    values = dict(re.findall(r"^ +(\w+): (\S+)", text, re.MULTILINE))
    return {field: values[field.rpartition(".")[2]] for field in fields}


def candidates(ringleader: str, data: str) -> list[list[run.Run]]:
    """Returns the variants of each of COLUMNS."""
    fields = template_fields(ringleader)
    users = int(fields["shards"]) * int(fields["users_per_shard"])
    ours = [
        ringleader,
        "bench",
        "train",
        "--data",
        data,
        "--threads",
        "1",
        "--steps",
        str(dataset.BUCKETS),
        "--json",
        "-",
    ]
    theirs = [
        sys.executable,
        str(run.HERE / "pinnerformer.py"),
        "--data",
        data,
        "--threads",
        "1",
        "--steps",
        str(dataset.BUCKETS),
        "--users",
        str(users),
    ]
    columns = [
        [run.Run("", ours + [f"--set=what.{name}={value}" for name, value in job.items()])]
        for job in (fields, fields | {"shards": "24", "users_per_shard": "4"})
    ]
    for flags, batchings in PEERS.values():
        columns.append([run.Run(b, [*theirs, *flags, "--batching", b]) for b in batchings])
    return columns


def token_seconds(result: dict[str, Any]) -> float:
    return result["cpu_s_mean"] / result["tokens"]


def measure(o: argparse.Namespace, data: str) -> list[run.Run]:
    """Returns the fastest variant of each column. The first round chooses it."""
    columns = candidates(o.ringleader, data)
    for number in range(o.rounds):
        print(f"round {number + 1} of {o.rounds}: {data}", file=sys.stderr, flush=True)
        for variants in columns:
            for variant in variants:
                variant.once(threads=1)
        columns = [
            [min(variants, key=lambda v: token_seconds(v.results[0]))] for variants in columns
        ]
    return [variants[0] for variants in columns]


def section(rows: dict[str, list[run.Run]], o: argparse.Namespace) -> str:
    lines = []
    for name, (first, *others) in rows.items():
        micros = 1e6 * statistics.median(map(token_seconds, first.results))
        ratios = [run.ratio(other, first, token_seconds) for other in others]
        lines.append([name, f"1.00 ({micros:.0f} us)", *ratios])
    table = page.format_table(["data set", *COLUMNS], lines)
    timing = f"Medians of {o.rounds} rounds of {dataset.BUCKETS} steps, with their range."
    return f"{page.describe_run(o.ringleader)} {timing}\n\n{table}"


def main() -> None:
    o = arguments()
    folders = [run.shipped(o), *o.data]
    text = section({run.description(data)["name"]: measure(o, data) for data in folders}, o)
    print(text)
    if not o.dry_run:
        page.write(o.out, "default job", text)


if __name__ == "__main__":
    main()
