"""Checks the intervals of `experiment`, and the labels of `data add --served`, on a simulated shop.

  $(scripts/python-venv.sh) scripts/ranking/judge.py --ringleader bin/ringleader [--tests 1000]

The shop knows its true sales, and shares no code with Ringleader. Its customers buy from pages and
from search, some log in to pay, and some phones have wrong clocks. Robots click, purchases are
posted late, and an export stops. Two real servers log all that. They restart every day, and one is
killed once. The new arm sells more of the shown items, but a fifth less in all.

Each further report draws four new arms for the users of that log. That makes three A/A tests against
one control, whatever the servers' own arms did. A second label has planted lifts: it is a copy of
the purchases from which a known share is deleted in each arm.
"""

import argparse
import collections
import dataclasses
import http.client
import json
import math
import random
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import numpy as np
import pyarrow as pa
import pyarrow.parquet as pq
from loop import DAY, START, format_date, post, run, train

CUSTOMERS, ROBOTS, ITEMS, VISITS_OF_DAY, PAGE_SIZE = 3000, 3, 200, 1500, 4
HISTORY_DAYS, EARLIER_DAYS, TEST_DAYS = 14, 2, 4
FIRST_DAY = HISTORY_DAYS + EARLIER_DAYS
END_DAY = FIRST_DAY + TEST_DAYS
HOUR, WINDOW = 3_600_000, "buy=1d"
# The chances of a purchase from the page, and from search, in a visit of an average customer.
CHANCES = {"old": (0.1, 0.3), "new": (0.2, 0.12)}
TRUE_LIFT = sum(CHANCES["new"]) / sum(CHANCES["old"]) - 1
# The share and the planted lift of each drawn arm. The first one is the control.
SHARES, PLANTED = np.array([40, 40, 10, 10]), np.array([0, -0.2, 0.1, -0.2])


@dataclasses.dataclass
class Purchase:
    visitor: str  # who has seen the pages
    account: str  # who has paid
    time: int  # by the customer's clock
    item: str
    request: str


class Server:
    def __init__(self, binary: str, folder: Path, flags: list[str]) -> None:
        command = [binary, "serve", f"{folder}/model", f"--data={folder}/data", *flags]
        command += [f"--served={folder}/pages", "--listen=127.0.0.1:0", "--lanes=1"]
        command += ["--deadline=1m", "--drain=0s", "--towers-only"]
        self.process = subprocess.Popen(
            command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True
        )
        assert self.process.stdout is not None
        words = (word for line in self.process.stdout for word in line.split())
        url = next(word for word in words if word.startswith("http://"))
        self.line = http.client.HTTPConnection(url.removeprefix("http://").rstrip("/"))

    def stop(self, *, kill: bool = False) -> None:
        self.line.close()
        if kill:
            self.process.kill()
        else:
            self.process.terminate()
        self.process.wait()


class Shop:
    def __init__(self) -> None:
        self.rng = rng = random.Random(1)
        self.activity = [rng.lognormvariate(0, 1) for _ in range(CUSTOMERS)]
        self.appetite = [rng.uniform(0.2, 1.8) for _ in range(CUSTOMERS)]
        self.logs_in = [rng.random() < 0.15 for _ in range(CUSTOMERS)]
        offsets = [0, -2 * HOUR, HOUR // 6, -1100 * DAY]
        self.clock = rng.choices(offsets, [97, 1, 1, 1], k=CUSTOMERS)
        self.pages: list[tuple[str, int, str, list[str]]] = []  # visitor, time, request, items
        self.posted: list[Purchase] = []
        self.by_phone: list[Purchase] = []  # only the shop's own export has them
        self.unsent: list[Purchase] = []

    def draw_visits(self, day: int) -> Iterator[tuple[int, int]]:
        customers = self.rng.choices(range(CUSTOMERS), self.activity, k=VISITS_OF_DAY)
        for k, customer in enumerate(customers):
            yield customer, START + day * DAY + 1000 + k * (DAY - HOUR) // VISITS_OF_DAY

    def draw_item(self) -> str:
        return f"p{self.rng.randrange(ITEMS)}"

    def show(self, server: Server, visitor: str, time: int) -> tuple[str, str, list[str]]:
        items = [f"p{i}" for i in self.rng.sample(range(ITEMS), PAGE_SIZE)]
        request = {"user": visitor, "actions": [], "time_ms": time, "count": PAGE_SIZE}
        answer = post(server.line, "/v1/recommend", request | {"candidates": items})
        self.pages.append((visitor, time, answer["request"], items))
        return answer.get("arm", "old"), answer["request"], items

    def send(self, server: Server, p: Purchase, kind: str = "buy") -> None:
        action = {"item": p.item, "time_ms": p.time, "action": kind, "request": p.request}
        post(server.line, "/v1/actions", {"user": p.account, "actions": [action]})
        if kind == "buy":
            self.posted.append(p)

    def visit(self, server: Server, customer: int, time: int) -> None:
        account = f"c{customer}"
        visitor = f"cookie{customer}" if self.logs_in[customer] else account
        arm, request, items = self.show(server, visitor, time)
        for is_search, chance in enumerate(CHANCES[arm]):
            if self.rng.random() >= chance * self.appetite[customer]:
                continue
            # After a login, the client names the last page also for a purchase from search.
            named = "" if is_search and visitor == account else request
            item = self.draw_item() if is_search else self.rng.choice(items)
            later = time + 60_000 + is_search + self.clock[customer]
            purchase = Purchase(visitor, account, later, item, named)
            if self.rng.random() < 0.05:
                self.unsent.append(purchase)
            else:
                self.send(server, purchase)
        if visitor == account and self.rng.random() < 0.03:
            self.by_phone.append(Purchase(visitor, account, time + HOUR // 2, items[0], ""))

    def crawl(self, server: Server, time: int) -> None:
        robot = f"robot{self.rng.randrange(ROBOTS)}"
        _, request, items = self.show(server, robot, time)
        for item in items:  # it follows every link, also that of the button
            self.send(server, Purchase(robot, robot, time + 500, item, request))

    def run_day(self, binary: str, folder: Path, day: int) -> None:
        arms = ["--experiment=test", "--arm=old=none", "--arm=new=none"]
        flags = arms if day >= FIRST_DAY else []
        servers = [Server(binary, folder, flags) for _ in range(2)]
        try:
            late, self.unsent = self.unsent, []
            for purchase in late:
                self.send(servers[0], purchase)
            visits = self.draw_visits(day) if day < END_DAY else iter(())
            if day == FIRST_DAY + 1:
                self.lose_visits(servers[1], visits)
                servers[1] = Server(binary, folder, flags)
            for k, (customer, time) in enumerate(visits):
                self.visit(servers[customer % 2], customer, time)
                if k % 10 == 0:
                    self.crawl(servers[k // 10 % 2], time + 1)
        finally:
            for server in servers:
                server.stop()

    def lose_visits(self, server: Server, visits: Iterator[tuple[int, int]]) -> None:
        """Kills a server before it has written its first visits."""
        pages, posted = len(self.pages), len(self.posted)
        for _ in range(20):
            self.visit(server, *next(visits))
        server.stop(kill=True)
        del self.pages[pages:], self.posted[posted:]

    def list_labels(self) -> set[tuple[str, int, str]]:
        """Returns the visitor, the time and the item of each impression that was bought."""
        by_request = {page[2]: page for page in self.pages}
        by_visitor = collections.defaultdict(list)
        for page in self.pages:
            by_visitor[page[0]].append(page)
        labels = set()
        for p in self.posted + [p for p in self.by_phone if not self.is_copy(p)]:
            named = by_request.get(p.request)
            earlier = [x for x in by_visitor[p.account] if p.item in x[3] and x[1] <= p.time]
            for found in ([named] if named else []) + earlier[-1:]:
                if p.item in found[3] and abs(p.time - found[1]) < DAY:
                    labels.add((found[0], found[1], p.item))
                    break
        return labels

    def is_copy(self, own: Purchase) -> bool:
        return any(
            (p.account, p.item) == (own.account, own.item) and abs(p.time - own.time) < DAY
            for p in self.posted
        )


def write_actions(path: Path, rows: list[tuple[str, int, str]]) -> Path:
    lines = [f"{user},{time},{item},buy\n" for user, time, item in rows]
    path.write_text("user,time,item,action\n" + "".join(lines))
    return path


def open_shop(binary: str, folder: Path) -> Shop:
    shop = Shop()
    visits = [visit for day in range(HISTORY_DAYS) for visit in shop.draw_visits(day)]
    rows = [(f"c{customer}", time, shop.draw_item()) for customer, time in visits[::3]]
    log = write_actions(folder / "log.csv", rows)
    run(binary, "data", "import", log, "--action=action", "--cut=end", "--out", folder / "data")
    train(binary, folder / "data", folder / "model", [], "what.steps=1")
    for day in range(HISTORY_DAYS, END_DAY + 1):
        shop.run_day(binary, folder, day)
    return shop


def check_labels(binary: str, folder: Path, shop: Shop) -> bool:
    """Adds the log with an export that has stopped two days early, and then with the whole one."""
    truth, data, is_right = shop.list_labels(), folder / "data", True
    for name, day in {"stopped": END_DAY - 2, "whole": END_DAY}.items():
        rows = [(p.account, p.time, p.item) for p in shop.by_phone if p.time < START + day * DAY]
        export = write_actions(folder / f"{name}.csv", rows)
        add = ["--served", folder / "pages", "--windows", WINDOW, "--until", format_date(END_DAY)]
        run(binary, "data", "add", data, export, *add, "--out", folder / name)
        data = folder / name
        parts = [pq.read_table(part) for part in data.glob("requests/days/*/part-*.parquet")]
        shown = pa.concat_tables(parts).to_pylist()
        known = [row for row in shown if row["labels"] >> 16 == 0]
        wrong = sum(
            (row["labels"] == 1) != ((row["user"], row["time_ms"], row["item"]) in truth)
            for row in known
        )
        print(
            f"With the {name} export: {len(shown)} of {PAGE_SIZE * len(shop.pages)} impressions, "
            f"{len(known)} known labels, {wrong} wrong ones"
        )
        is_right &= wrong == 0 and len(shown) == PAGE_SIZE * len(shop.pages)
    return is_right


def report_lifts(binary: str, log: Path, windows: str) -> list[list[Any]]:
    """Returns the lifts of each label, or none if the command objects."""
    command = [binary, "experiment", str(log), "--windows", windows, "--json"]
    command += ["--until", format_date(END_DAY)]
    done = subprocess.run(command, check=False, capture_output=True, text=True)
    if done.returncode == 3 and "objection" in done.stderr:
        return []
    if done.returncode != 0:
        sys.exit(done.stderr)
    labels = json.loads(done.stdout)["labels"]
    return [[arm["lift"] for arm in label["arms"][1:]] for label in labels]


class RedrawnLog:
    """A copy of the log with a file for each server and day, whose arms can be drawn again."""

    def __init__(self, source: Path, folder: Path, shop: Shop) -> None:
        self.folder, self.rng = folder, np.random.default_rng(2)
        shutil.copytree(source / "status", folder / "status")
        files = collections.defaultdict(list)
        for path in sorted(source.glob("*/*/*.parquet")):
            name = f"00-{path.name.split('-')[1]}-0.parquet"
            files[folder / path.parent.relative_to(source) / name].append(pq.read_table(path))
        self.numbers = {visitor: k for k, visitor in enumerate({p[0]: 0 for p in shop.pages})}
        visitors = {p.account: p.visitor for p in shop.posted}
        self.tables: dict[Path, tuple[Any, Any]] = {}  # with the visitor of each row
        for path, parts in files.items():
            table = pa.concat_tables(parts)
            path.parent.mkdir(parents=True, exist_ok=True)
            pq.write_table(table, path)
            users = [visitors.get(user, user) for user in table["user"].to_pylist()]
            self.tables[path] = table, np.array([self.numbers.get(u, 0) for u in users])
        self.began = min(
            table["received_us"][0].as_py()
            for table, _ in self.tables.values()
            if "arm" in table.column_names and table["arm"].null_count == 0
        )

    def draw(self) -> None:
        arm_of = self.rng.choice(len(SHARES), len(self.numbers), p=SHARES / 100)
        chance_to_stay = ((1 + PLANTED) / (1 + PLANTED.max()))[arm_of]
        names = [f"arm{k}" for k in range(len(SHARES))]
        shares = ",".join(f"{name}={share}" for name, share in zip(names, SHARES, strict=True))
        for path, (table, visitors) in self.tables.items():
            if "arm" not in table.column_names:
                stays = self.rng.random(len(visitors)) < chance_to_stay[visitors]
                copy = table.filter(stays | (table["received_us"].to_numpy() < self.began))
                pq.write_table(pa.concat_tables([table, fill(copy, "action", "sale")]), path)
            elif table["arm"].null_count == 0:
                arms = pa.array(names).take(arm_of[visitors])
                drawn = table.drop_columns("arm").append_column("arm", arms)
                pq.write_table(fill(drawn, "shares", shares), path)


def fill(table: Any, column: str, text: str) -> Any:
    return table.set_column(table.column_names.index(column), column, pa.repeat(text, len(table)))


def count_misses(binary: str, log: RedrawnLog, tests: int) -> list[float]:
    """Returns the share of the intervals that lack the true lift, in A/A tests and planted ones."""
    truths = {"A/A tests": 0 * PLANTED[1:], "Planted lifts": PLANTED[1:]}
    missed = {name: np.zeros(len(SHARES) - 1, int) for name in truths}
    reports = math.ceil(tests / (len(SHARES) - 1))
    objections = 0
    for _ in range(reports):
        log.draw()
        labels = report_lifts(binary, log.folder, WINDOW + ",sale=1d")
        objections += not labels
        for name, lifts in zip(truths, labels, strict=False):
            low, high = np.array([lift["interval_95"] for lift in lifts]).T
            missed[name] += (truths[name] < low) | (truths[name] > high)
    print(f"{objections} of {reports} reports end in an objection")
    tests = (reports - objections) * (len(SHARES) - 1)
    for name, counts in missed.items():
        print(f"{name}: {counts.sum()} of {tests} intervals lack the true lift; by arm: {counts}")
    return [counts.sum() / max(tests, 1) for counts in missed.values()]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--ringleader", required=True)
    parser.add_argument("--tests", type=int, default=1000, help="of each kind")
    o = parser.parse_args()
    with tempfile.TemporaryDirectory() as temporary:
        folder = Path(temporary)
        shop = open_shop(o.ringleader, folder)
        print(f"{len(shop.pages)} pages and {len(shop.posted)} posted purchases")
        labels_are_right = check_labels(o.ringleader, folder, shop)
        found = report_lifts(o.ringleader, folder / "pages", WINDOW)
        print(f"The servers' own arms: {found}; the true lift is {TRUE_LIFT:.2f}", flush=True)
        log = RedrawnLog(folder / "pages", folder / "redrawn", shop)
        false_alarms, misses = count_misses(o.ringleader, log, o.tests)
    if not (labels_are_right and 0.02 <= false_alarms <= 0.07 and misses <= 0.08):
        sys.exit("want no wrong label, 2 to 7 % false alarms, and at most 8 % missed lifts")


if __name__ == "__main__":
    main()
