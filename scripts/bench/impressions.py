"""Measures what a ranker's impressions cost, at one size and at ten times that.

  python impressions.py [--ringleader BINARY] [--rows 1000000]

Prints a table. The larger size takes some minutes and 3 GB of memory.
"""

import argparse
import os
import random
import subprocess
import tempfile
from pathlib import Path
from typing import NamedTuple

import page

DAY, START, USERS, ITEMS, ACTIONS, PAGE_SIZE = 86400, 1_704_067_200, 20_000, 5_000, 200_000, 10
FIRST_DAY, LAST_DAY = 20, 120  # of the impressions
FEATURES = ["--labels", "click", "--numbers", "price,stock,rating", "--categories", "device,shelf"]


class Cost(NamedTuple):
    cpu_seconds: float
    peak_mib: float

    def __str__(self) -> str:
        return f"{self.cpu_seconds:.1f} CPU s, {self.peak_mib:.0f} MiB"


def await_cost(process: "subprocess.Popen[str]") -> Cost:
    _, status, usage = os.wait4(process.pid, 0)
    process.returncode = os.waitstatus_to_exitcode(status)
    if process.returncode != 0:
        raise SystemExit(f"{process.args!r} has ended with {process.returncode}")
    return Cost(usage.ru_utime + usage.ru_stime, usage.ru_maxrss / 1024)


class Shop:
    """The files of one size."""

    def __init__(self, binary: str, folder: Path) -> None:
        self.binary, self.folder, self.rng = binary, folder, random.Random(1)
        self.write_actions("log.csv", 0, LAST_DAY, ACTIONS)
        self.write_actions("day.csv", LAST_DAY, LAST_DAY + 1, ACTIONS // LAST_DAY)

    def draw_time(self, first_day: int, end_day: int) -> int:
        return START + self.rng.randrange(first_day * DAY, end_day * DAY)

    def write_actions(self, name: str, first_day: int, end_day: int, rows: int) -> None:
        draw = self.rng.randrange
        lines = (
            f"u{draw(USERS)},{self.draw_time(first_day, end_day)},i{draw(ITEMS)}\n"
            for _ in range(rows)
        )
        (self.folder / name).write_text("user,time,item\n" + "".join(lines))

    def write_impressions(self, name: str, first_day: int, end_day: int, rows: int) -> None:
        draw = self.rng.randrange
        ends = [
            f",i{draw(ITEMS)},{draw(20) == 0:d},{draw(9999) / 100},{draw(50)},{draw(50) / 10},d{draw(4)},s{draw(200)}\n"
            for _ in range(100_000)
        ]
        with (self.folder / name).open("w") as file:
            file.write("user,time,item,click,price,stock,rating,device,shelf\n")
            for _ in range(rows // PAGE_SIZE):
                start, first = (
                    f"u{draw(USERS)},{self.draw_time(first_day, end_day)}",
                    draw(len(ends) - PAGE_SIZE),
                )
                file.write(start + start.join(ends[first : first + PAGE_SIZE]))

    def run(self, *words: object) -> Cost:
        with (self.folder / "out").open("w") as out:
            return await_cost(
                subprocess.Popen(
                    [self.binary, *map(str, words)],
                    cwd=self.folder,
                    stdout=out,
                    stderr=subprocess.DEVNULL,
                    text=True,
                )
            )

    def import_days(self, days: int, rows: int, out: str) -> Cost:
        self.write_impressions("shown.csv", LAST_DAY - days, LAST_DAY, rows)
        window = [f"--cut={START + FIRST_DAY * DAY}", "--rank-cut=end"]
        return self.run(
            "data", "import", "log.csv", "--requests=shown.csv", *FEATURES, *window, f"--out={out}"
        )

    def train(self, data: str, out: str, what: str) -> None:
        (self.folder / "job.yaml").write_text(
            f"name: bench\nwhat: {{data: {data}, shards: 2, users_per_shard: 4, steps: 2, {what}}}\n"
        )
        self.run("local", "job.yaml", "--dir", out, "--workers", 1)

    def start_server(self, data: str) -> str:
        temporary = self.folder / "temporary"
        temporary.mkdir()
        server = subprocess.Popen(
            [self.binary, "serve", "--ranker", "ranker", "--data", data, "--listen", "127.0.0.1:0"],
            cwd=self.folder,
            env=os.environ | {"TMPDIR": str(temporary)},
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )
        assert server.stdout is not None
        next(line for line in server.stdout if "http://" in line)
        size = sum(path.stat().st_size for path in temporary.rglob("*") if path.is_file())
        server.terminate()
        return f"{await_cost(server)}, and {size / 2**20:.0f} MiB of temporary files"


def measure(binary: str, rows: int) -> dict[str, str]:
    with tempfile.TemporaryDirectory() as folder:
        shop, of_day = Shop(binary, Path(folder)), rows // 500
        shop.write_impressions("day-shown.csv", LAST_DAY, LAST_DAY + 1, of_day)
        nights = []
        for days in (10, 100):
            shop.import_days(days, days * of_day, f"days-{days}")
            day = ["day.csv", "--requests=day-shown.csv", f"--out=next-{days}"]
            nights.append(shop.run("data", "add", f"days-{days}", *day).cpu_seconds)
        shop.train("days-100", "ranker", "task: rank")
        shop.train("days-100", "former", "model: {preset: tiny}")
        return {
            "impressions of 100 days": f"{100 * of_day:,}",
            "adding a day after 10 days, and after 100": f"{nights[0]:.1f} and {nights[1]:.1f} CPU s, a ratio of {nights[1] / nights[0]:.1f}",
            "a server's start": shop.start_server("days-100"),
            "`data add-vectors`": str(
                shop.run(
                    "data", "add-vectors", "days-100", "--checkpoint", "former", "--out", "vectors"
                )
            ),
            "importing five times as many impressions": str(shop.import_days(100, rows, "all")),
        }


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument(
        "--ringleader", default=str(Path(__file__).resolve().parents[2] / "bin" / "ringleader")
    )
    parser.add_argument(
        "--rows", type=int, default=1_000_000, help="impressions of the smaller import"
    )
    o = parser.parse_args()
    small, large = (
        measure(str(Path(o.ringleader).resolve()), rows) for rows in (o.rows, 10 * o.rows)
    )
    print(
        f"The logs are synthetic, with {USERS:,} users, {ITEMS:,} items, {ACTIONS:,} actions and five features. {page.machine()}.\n"
    )
    print("| | one size | ten times that |\n|---|---|---|")
    for name, cost in small.items():
        print(f"| {name} | {cost} | {large[name]} |")


if __name__ == "__main__":
    main()
