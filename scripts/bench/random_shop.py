"""A shop of random data with hundreds of own features, for the benchmarks of the ranker."""

import subprocess
from pathlib import Path
from typing import Any

import numpy as np

USERS, ITEMS, INTERESTS = 200, 2000, 30
ACTIONS, PAGES, SHOWN = 100, 20, 6  # of a user, and of a page
NUMBERS, CATEGORIES, VALUES = 200, 30, 20
START, DAY = 1_704_067_200, 86_400  # 2024-01-01
LAST_DAY = 57  # of the log, after START
WINDOW = ["--cut=2024-01-29", "--rank-cut=2024-02-19", "--rank-until=2024-02-26"]


def write_table(file: Path, columns: dict[str, Any]) -> None:
    table = np.column_stack(list(columns.values()))
    np.savetxt(file, table, fmt="%.10g", delimiter=",", header=",".join(columns), comments="")


def write_shop(folder: Path) -> None:
    """Writes random tables. The actions precede the pages, so every request has a full past."""
    rng = np.random.default_rng(1)
    actions = USERS * ACTIONS
    log = {
        "user": np.repeat(np.arange(USERS), ACTIONS),
        "time": START + rng.choice(28 * DAY, actions, replace=False),
        "item": rng.integers(ITEMS, size=actions),
    }
    last = {"user": 0, "time": START + LAST_DAY * DAY, "item": 0}  # the log must outlast the pages
    write_table(folder / "log.csv", {name: np.append(log[name], last[name]) for name in log})
    write_table(
        folder / "items.csv", {"item": np.arange(ITEMS), "kind": np.arange(ITEMS) % INTERESTS}
    )
    pages = USERS * PAGES
    rows = pages * SHOWN
    shown: dict[str, Any] = {
        "user": np.repeat(np.arange(USERS), PAGES * SHOWN),
        "time": np.repeat(START + 29 * DAY + rng.choice(27 * DAY, pages, replace=False), SHOWN),
        "item": np.concatenate([rng.choice(ITEMS, SHOWN, replace=False) for _ in range(pages)]),
        "click": rng.random(rows) < 0.2,
    }
    shown |= {f"number{i}": rng.integers(10_000, size=rows) for i in range(NUMBERS)}
    shown |= {f"category{i}": rng.integers(VALUES, size=rows) for i in range(CATEGORIES)}
    write_table(folder / "shown.csv", shown)


def run_ringleader(binary: Path, *arguments: str | Path) -> str:
    done = subprocess.run([binary, *arguments], capture_output=True, text=True, check=False)
    if done.returncode != 0:
        raise SystemExit(f"ringleader {arguments[0]} {arguments[1]}:\n{done.stderr}")
    return done.stdout


def import_shop(binary: Path, folder: Path, has_features: bool) -> Path:
    data = folder / ("features" if has_features else "plain")
    flags = [f"--out={data}", f"--items={folder}/items.csv", "--interest=kind", "--holdout=0"]
    flags += [f"--requests={folder}/shown.csv", "--labels=click", *WINDOW]
    if has_features:
        flags.append("--numbers=" + ",".join(f"number{i}" for i in range(NUMBERS)))
        flags.append("--categories=" + ",".join(f"category{i}" for i in range(CATEGORIES)))
    run_ringleader(binary, "data", "import", folder / "log.csv", *flags)
    return data
