"""Runs examples/schedulers/nightly.sh for 14 nights on a served log, with some broken rankers.

  python3 scripts/ranking/gate.py --ringleader bin/ringleader

Each customer buys from one of six departments, up to six days after the page, and clicks at random.
So only the label buy=7d shows whether a ranker knows the customers. Clicks are posted, and purchases
come from the shop's daily export, which is a day late once. The script fails if a broken ranker is
published, or if most sound ones are not.
"""

import argparse
import collections
import contextlib
import os
import random
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

from loop import DAY, START, format_date, post, run, serve, train

CUSTOMERS, ITEMS, DEPARTMENTS, PAGES_OF_DAY, PAGE_SIZE = 300, 60, 6, 200, 6
HISTORY_DAYS, LOGGED_DAYS, NIGHTS = 14, 12, 14
WINDOWS = "click=30m,buy=7d"
JOBS = {
    "sound": "epochs: 2, ranker: {hidden: 32}",
    "forgets purchases": "epochs: 2, ranker: {hidden: 32, user: none, tower: none, match: false}",
    "untrained": "steps: 1, ranker: {hidden: 32}",
}
BROKEN = dict.fromkeys([2, 5, 6, 12], "forgets purchases") | {10: "untrained"}
LATE_NIGHT = 8


class Shop:
    def __init__(self, binary: str, folder: Path) -> None:
        self.binary, self.folder, self.rng = binary, folder, random.Random(1)
        self.actions: dict[int, list[str]] = collections.defaultdict(list)  # by day

    def act(self, customer: int, time: int, item: int, action: str) -> None:
        self.actions[(time - START) // DAY].append(f"c{customer},{time},p{item},{action}\n")

    def export(self, path: Path, days: range) -> Path:
        rows = [row for day in days for row in self.actions[day]]
        path.write_text("user,time,item,action\n" + "".join(rows))
        return path

    def export_day(self, day: int) -> None:
        self.export(self.folder / "logs" / f"{format_date(day)}.csv", range(day, day + 1))

    def open(self) -> None:
        for customer in range(CUSTOMERS):
            for _ in range(12):
                item = self.rng.randrange(customer % DEPARTMENTS, ITEMS, DEPARTMENTS)
                time = START + self.rng.randrange(HISTORY_DAYS * DAY)
                self.act(customer, time, item, self.rng.choice(["click", "buy"]))
        for name in "data", "runs", "logs":
            (self.folder / name).mkdir()
        items = self.folder / "items.csv"
        items.write_text(
            "item,kind\n" + "".join(f"p{i},k{i % DEPARTMENTS}\n" for i in range(ITEMS))
        )
        log = self.export(self.folder / "log.csv", range(HISTORY_DAYS))
        date = format_date(HISTORY_DAYS - 1)
        data, model = self.folder / "data" / date, self.folder / "runs" / date
        columns = ["--action=action", "--positive=click,buy", "--cut=end", "--interest=kind"]
        run(self.binary, "data", "import", log, *columns, "--items", items, "--out", data)
        train(self.binary, data, model, [], "what.steps=1")
        (self.folder / "current").symlink_to(model)
        (self.folder / "current-data").symlink_to(data)

    def serve_days(self, days: range) -> None:
        flags = [f"{self.folder}/current", f"--data={self.folder}/current-data"]
        if (self.folder / "current-ranker").exists():
            flags.append(f"--ranker={self.folder}/current-ranker")
        with serve(self.binary, *flags, "--served", self.folder / "pages") as server:
            for page in range(days.start * PAGES_OF_DAY, days.stop * PAGES_OF_DAY):
                customer, time = self.rng.randrange(CUSTOMERS), START + page * DAY // PAGES_OF_DAY
                items = self.rng.sample(range(ITEMS), PAGE_SIZE)
                user = {"user": f"c{customer}"}
                candidates = [f"p{i}" for i in items]
                request = {"time_ms": time + 1, "count": PAGE_SIZE, "candidates": candidates}
                named = {"request": post(server, "/v1/recommend", user | request)["request"]}
                for item in items:
                    if self.rng.random() < 0.1:
                        self.act(customer, time + 9000, item, "click")
                        click = {"item": f"p{item}", "time_ms": time + 9000, "action": "click"}
                        post(server, "/v1/actions", user | named | {"actions": [click]})
                    if self.rng.random() < (0.5 if (item - customer) % DEPARTMENTS == 0 else 0.01):
                        delay = 60_000 + int(self.rng.random() ** 4 * 6 * DAY)
                        self.act(customer, time + delay, item, "buy")


@contextlib.contextmanager
def start_cluster(binary: str, folder: Path) -> Iterator[None]:
    with socket.create_server(("127.0.0.1", 0)) as probe:
        address = f"127.0.0.1:{probe.getsockname()[1]}"
    (folder / "token").touch(0o600)
    (folder / "token").write_text(run(binary, "token", "new"))
    os.environ.update(RINGLEADER_COORDINATORS=address, RINGLEADER_TOKEN_FILE=f"{folder}/token")
    commands = [
        [binary, "coordinator", f"--data-dir={folder}/coordinator", f"--bind={address}"],
        [binary, "worker", f"--dir={folder}/worker", "--lanes=1"],
    ]
    with contextlib.ExitStack() as stack:
        for command in commands:
            process = stack.enter_context(subprocess.Popen(command, stderr=subprocess.DEVNULL))
            stack.callback(process.terminate)
        for _ in range(100):
            listing = [binary, "coordinator", "list"]
            if subprocess.run(listing, check=False, capture_output=True).returncode == 0:
                break
            time.sleep(0.2)
        yield


def run_night(folder: Path, day: int, job: str) -> str:
    """Returns the gate's verdict, or the last words of a night that has failed."""
    how = "how: {deadlines: {hang: 300s}}\n"
    sizes = "shards: 1, users_per_shard: 24"
    (folder / "job.yaml").write_text(f"what: {{steps: 1, {sizes}, model: {{preset: tiny}}}}\n{how}")
    (folder / "ranker.yaml").write_text(f"what: {{task: rank, {sizes}, {JOBS[job]}}}\n{how}")
    script = Path(__file__).parents[2] / "examples" / "schedulers" / "nightly.sh"
    command = [str(script), str(folder / "job.yaml"), format_date(day)]
    done = subprocess.run(command, check=False, capture_output=True, text=True)
    if done.returncode != 0:
        return "failed: " + done.stderr.splitlines()[-1].replace(str(folder), "SHOP")
    note = folder / "nights" / f"{format_date(day)}.verdict"
    return note.read_text().strip() if note.exists() else "the first ranker"


def run_nights(binary: str, folder: Path) -> bool:
    shop, first = Shop(binary, folder), HISTORY_DAYS + LOGGED_DAYS
    shop.open()
    shop.serve_days(range(HISTORY_DAYS, first))
    for day in range(HISTORY_DAYS, first):
        shop.export_day(day)
    os.environ["PATH"] = f"{Path(binary).parent}{os.pathsep}{os.environ['PATH']}"
    os.environ.update(SHOP=str(folder), RANKER=f"{folder}/ranker.yaml", PAUSE="0")
    os.environ["ADD_FLAGS"] = f"--served {folder}/pages --windows {WINDOWS}"
    published = []
    print("| night | job | verdict | published |\n|---|---|---|---|")
    with start_cluster(binary, folder):
        for night in range(1, NIGHTS + 1):
            day, job = first + night - 1, BROKEN.get(night, "sound")
            shop.serve_days(range(day, day + 1))
            if night != LATE_NIGHT:
                shop.export_day(day)
            verdict = run_night(folder, day, job)
            shop.export_day(day)
            is_published = (folder / "current-ranker").resolve().name == format_date(day)
            if is_published:
                published.append(job)
            print(
                f"| {night} | {job} | {verdict} | {'yes' if is_published else 'no'} |", flush=True
            )
    return set(published) == {"sound"} and 2 * len(published) > NIGHTS - len(BROKEN)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--ringleader", required=True, type=Path, help="a file named ringleader")
    o = parser.parse_args()
    with tempfile.TemporaryDirectory() as temporary:
        if not run_nights(str(o.ringleader.absolute()), Path(temporary)):
            sys.exit("want no broken ranker published, and most sound ones")


if __name__ == "__main__":
    main()
