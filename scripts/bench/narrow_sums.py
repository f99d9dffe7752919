"""Measures what exact24 costs in quality, and writes a table of allreduce/DESIGN.md.

    python narrow_sums.py --movietweetings FOLDER --online-retail FOLDER --kuairand FOLDER

The comments of examples/movietweetings.yaml, examples/online-retail.yaml and deepfm.sh say which
files these folders need. Run it with a Python that has torch and pyarrow.
"""

import argparse
import datetime
import functools
import json
import re
import shlex
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import NamedTuple

import page
from page import HERE, ROOT, format_table

# The last run shows how much a metric varies anyway.
RUNS = [("exact32", 1), ("exact24", 1), ("exact32", 2)]
USERS = 64  # of a step, as in the examples


class Setting(NamedTuple):
    shards: int
    reduction: str
    seed: int


Metrics = dict[str, float]
Trainer = Callable[[Setting], Metrics]


def run(*command: object, cwd: Path | None = None) -> str:
    done = subprocess.run(
        [*map(str, command)], cwd=cwd, capture_output=True, text=True, check=False
    )
    if done.returncode:
        raise SystemExit(f"narrow_sums.py: {command}:\n{done.stdout}{done.stderr}")
    return done.stdout


def import_log(binary: Path, example: Path, folder: Path, data: Path) -> None:
    """Runs the import that the example's comment gives."""
    text = example.read_text().replace("\\\n#", "").replace("\\$", "$")
    arguments = shlex.split(re.findall(r"bin/ringleader (data import .*)", text)[0])
    arguments[arguments.index("--out") + 1] = str(data)
    run(binary, *arguments, cwd=folder)


def train_pinnerformer(binary: Path, example: Path, data: Path, setting: Setting) -> Metrics:
    what = setting._asdict() | {"users_per_shard": USERS // setting.shards}
    what |= {"data": data, "model.preset": "tiny"}
    with tempfile.TemporaryDirectory() as folder:
        settings = [f"--set=what.{field}={value}" for field, value in what.items()]
        run(binary, "local", example, f"--dir={folder}", "--workers=1", "--lanes=1", *settings)
        flags = [f"--data={data}", "--towers-only", "--no-baselines", "--json"]
        report = json.loads(run(binary, "evaluate", folder, *flags))
    return {"Recall@10": report["recall_at_10"]}


def train_deepfm(binary: Path, folder: Path, setting: Setting) -> Metrics:
    shards, reduction, seed = setting
    settings = [f"SHARDS={shards}", f"REDUCTIONS={reduction}", f"SEEDS={seed}"]
    text = run("env", f"PYTHON={sys.executable}", *settings, HERE / "deepfm.sh", binary, folder)
    print(text, end="", file=sys.stderr)  # with Ringleader's warnings about rounding
    auc, loss = re.findall(r"auc (\S+) log_loss (\S+)", text)[0]
    return {"AUC": float(auc), "log loss": float(loss)}


def compare(title: str, train: Trainer, shards: int) -> Iterator[list[str]]:
    first, *others = (train(Setting(shards, reduction, seed)) for reduction, seed in RUNS)
    for metric, value in first.items():
        changes = [f"{other[metric] - value:+.5f}" for other in others]
        row = [title, str(shards), metric, f"{value:.5f}", *changes]
        print(*row, file=sys.stderr)
        yield row


def main() -> None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--ringleader", default=ROOT / "bin/ringleader", type=Path)
    for log in ("movietweetings", "online-retail", "kuairand"):
        parser.add_argument(f"--{log}", type=Path, required=True, metavar="FOLDER")
    parser.add_argument("--shards", type=int, nargs="+", default=[8, 32], choices=(4, 8, 16, 32))
    parser.add_argument("--out", default=ROOT / "allreduce/DESIGN.md")
    options = parser.parse_args()
    binary = options.ringleader.resolve()
    logs = {"MovieTweetings": options.movietweetings, "Online Retail": options.online_retail}
    trainers: dict[str, Trainer] = {}
    with tempfile.TemporaryDirectory() as work:
        for title, folder in logs.items():
            name = title.lower().replace(" ", "-")
            example, data = ROOT / "examples" / f"{name}.yaml", Path(work, name)
            import_log(binary, example, folder, data)
            trainers[f"PinnerFormer, {title}"] = functools.partial(
                train_pinnerformer, binary, example, data
            )
        trainers["DeepFM, KuaiRand-Pure"] = functools.partial(
            train_deepfm, binary, options.kuairand
        )
        rows = [row for job in trainers.items() for n in options.shards for row in compare(*job, n)]
    titles = [
        "job",
        "shards",
        "metric",
        "`exact32`",
        "change with `exact24`",
        "change with another seed",
    ]
    table = format_table(titles, rows)
    print(table)
    page.write(
        options.out, "exact24", f"Measured on {datetime.date.today()}: {page.machine()}.\n\n{table}"
    )


if __name__ == "__main__":
    main()
