"""Measures `experiment` and a night's `data add --served` at one size, and at ten times that.

  $(scripts/python-venv.sh) scripts/ranking/costs.py --ringleader bin/ringleader

The logs are synthetic, and written directly, since no server could answer that many requests in a
short time. The windows are click=30m,buy=7d. The measured night adds the log's last day to a data
set that has all earlier ones.
"""

import argparse
import dataclasses
import os
import subprocess
import sys
import tempfile
from pathlib import Path

import numpy as np
import pyarrow as pa
import pyarrow.parquet as pq
from loop import DAY, START, format_date, run

ITEMS, PAGE_SIZE, WINDOWS = 2000, 10, "click=30m,buy=7d"


@dataclasses.dataclass
class Size:
    pages_of_day: int = 1000
    days: int = 16
    files_of_day: int = 24  # of each table
    busiest_clicks: int = 2000  # of one user on one item, on the last day


SIZES = {
    "10,000 rows a day, 16 days, 48 files a day, a user with 2,000 clicks": Size(),
    "100,000 rows a day": Size(pages_of_day=10_000),
    "160 days": Size(days=160),
    "480 files a day": Size(files_of_day=240),
    "a user with 20,000 clicks": Size(busiest_clicks=20_000),
}


def name_all(prefix: str, numbers: np.ndarray) -> np.ndarray:
    names: np.ndarray = np.char.add(prefix, numbers.astype(str))
    return names


def write_table(folder: Path, day: int, size: Size, columns: dict[str, np.ndarray]) -> None:
    """Divides a day's rows among files, by their times."""
    order = np.argsort(columns["time_ms"], kind="stable")
    table = pa.table(columns).take(order)
    numbers = columns["time_ms"][order] % DAY * size.files_of_day // DAY
    (folder / format_date(day)).mkdir(parents=True)
    for number, first, rows in zip(
        *np.unique(numbers, return_index=True, return_counts=True), strict=True
    ):
        name = f"{number * 24 // size.files_of_day:02}-server-{day:03}{number:04}.parquet"
        pq.write_table(table.slice(first, rows), folder / format_date(day) / name)


def write_day(folder: Path, day: int, size: Size) -> None:
    rng, pages = np.random.default_rng(day), size.pages_of_day
    page = np.arange(pages).repeat(PAGE_SIZE)
    user = rng.integers(0, pages, pages).repeat(PAGE_SIZE)
    time = START + day * DAY + 1 + page * (DAY - 60_000) // pages
    position = np.tile(np.arange(1, PAGE_SIZE + 1, dtype=np.int32), pages)
    item = (rng.integers(0, ITEMS, pages).repeat(PAGE_SIZE) + position) % ITEMS
    user[: 10 * PAGE_SIZE], item[: 10 * PAGE_SIZE : PAGE_SIZE] = 0, 0
    common = {
        "request": name_all(f"r{day}-", page),
        "user": name_all("u", user),
        "item": name_all("p", item),
    }
    texts = {"surface": "home", "experiment": "test", "shares": "a0=50,a1=50"}
    shown = {name: np.full(len(page), text) for name, text in texts.items()}
    shown |= {"arm": name_all("a", user % 2), "position": position}
    shown |= dict.fromkeys(["lost_rows", "failed_requests"], 0 * page)
    shown |= {"time_ms": time, "received_us": 1000 * time}
    write_table(folder / "pages", day, size, common | shown)

    acted = np.flatnonzero(rng.random(len(page)) < 0.05)
    times = time[acted] + 9000
    kinds = rng.choice(["click", "buy"], len(acted), p=[0.8, 0.2])
    if day == size.days:
        busy = np.arange(size.busiest_clicks)
        acted = np.append(acted, 0 * busy)
        times = np.append(times, time[0] + 1 + busy * (DAY - 60_000) // len(busy))
        kinds = np.append(kinds, np.full(len(busy), "click"))
    actions = {name: column[acted] for name, column in common.items()}
    actions |= {"action": kinds, "time_ms": times, "received_us": 1000 * times}
    write_table(folder / "actions", day, size, actions)
    own = {"user": actions["user"], "time": times, "item": actions["item"], "action": kinds}
    pq.write_table(pa.table(own), folder / "logs" / f"{format_date(day)}.parquet")


def measure(*command: object) -> str:
    with tempfile.TemporaryFile("w+") as errors:
        words = [str(word) for word in command]
        process = subprocess.Popen(words, stdout=subprocess.DEVNULL, stderr=errors)
        _, status, use = os.wait4(process.pid, 0)
        if status != 0:
            errors.seek(0)
            sys.exit(errors.read())
    return f"{use.ru_utime + use.ru_stime:.1f} s, {use.ru_maxrss // 1024} MiB"


def measure_size(binary: str, folder: Path, size: Size) -> list[str]:
    (folder / "logs").mkdir()
    for day in range(size.days + 1):
        write_day(folder, day, size)
    first = folder / "logs" / f"{format_date(0)}.parquet"
    columns = ["--action=action", "--positive=click,buy", "--cut=end"]
    run(binary, "data", "import", first, *columns, "--out", folder / "first")
    add = [binary, "data", "add", "--served", folder, "--windows", WINDOWS]
    add += ["--daily-logs", folder / "logs", "--until"]
    run(*add, format_date(size.days - 1), folder / "first", "--out", folder / "last-night")
    night = measure(*add, format_date(size.days), folder / "last-night", "--out", folder / "next")
    return [night, measure(binary, "experiment", folder, "--windows", WINDOWS)]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--ringleader", required=True)
    o = parser.parse_args()
    print("| log | a night of `data add` | `experiment` on all days |\n|---|---|---|")
    for name, size in SIZES.items():
        with tempfile.TemporaryDirectory() as temporary:
            costs = measure_size(o.ringleader, Path(temporary), size)
        print(f"| {name} | {' | '.join(costs)} |", flush=True)


if __name__ == "__main__":
    main()
