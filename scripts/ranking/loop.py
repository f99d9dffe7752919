"""Runs a simulated shop from its first served page to the paper's A/B test, and prints table 2.

  python3 scripts/ranking/loop.py --ringleader bin/ringleader [--keep FOLDER]

The shop begins with a log of actions and a retrieval model. Two servers log its pages, three
rankers train on that log, and the same two servers then compare them. Each customer likes two of
ten departments, and comes for one department on each visit, which a view just before the page
gives away. The true lifts are known: each visit also asks the other arms by name, which the
report leaves out, and adds up the chances of their pages.
"""

import argparse
import contextlib
import datetime
import http.client
import json
import random
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

DAY, START = 86_400_000, 1_709_251_200_000
HISTORY_DAYS, LOGGED_DAYS, TEST_DAYS = 20, 4, 3
CUSTOMERS, ITEMS, DEPARTMENTS, VISITS_OF_DAY, PAGE_SIZE = 3000, 200, 10, 3000, 8
WINDOWS = "click=30m,buy=1d"
BUYS_OF_CLICK = 0.3
# The settings of each arm's ranker.
ARMS = {
    "PinnerSage": ["user=pinnersage", "tower=none", "match=false"],
    "PinnerFormer": ["user=pinnerformer", "tower=none", "match=false"],
    "PinnerFormer+real-time": ["user=pinnerformer", "past=20"],
}


class Shop:
    def __init__(self) -> None:
        self.rng = random.Random(1)
        self.appeal = [self.rng.uniform(0.5, 1.5) for _ in range(ITEMS)]
        self.tastes = [self.rng.sample(range(DEPARTMENTS), 2) for _ in range(CUSTOMERS)]
        self.activity = [self.rng.lognormvariate(0, 0.7) for _ in range(CUSTOMERS)]
        self.actions: list[str] = []

    def draw_visits(self, day: int) -> Iterator[tuple[int, int, int]]:
        """Yields the customer, the time and the department of each visit."""
        customers = self.rng.choices(range(CUSTOMERS), self.activity, k=VISITS_OF_DAY)
        for k, customer in enumerate(customers):
            wanted = self.rng.choice([*self.tastes[customer], self.rng.randrange(DEPARTMENTS)])
            yield customer, START + day * DAY + 1000 + k * (DAY - 600_000) // VISITS_OF_DAY, wanted

    def draw_item(self, department: int) -> int:
        return department + DEPARTMENTS * self.rng.randrange(ITEMS // DEPARTMENTS)

    def find_chance(self, customer: int, wanted: int, item: int, place: int, price: float) -> float:
        department = item % DEPARTMENTS
        interest = 1 + 2 * (department in self.tastes[customer]) + 5 * (department == wanted)
        return float(0.02 * self.appeal[item] * interest * (1.5 - price) * 0.95**place)

    def act(self, customer: int, time: int, item: int, action: str) -> dict[str, Any]:
        self.actions.append(f"c{customer},{time},p{item},{action}\n")
        return {"item": f"p{item}", "time_ms": time, "action": action}

    def write_actions(self, path: Path) -> Path:
        path.write_text("user,time,item,action\n" + "".join(self.actions))
        self.actions = []
        return path


def run(*command: object) -> str:
    done = subprocess.run(
        [str(word) for word in command], check=False, capture_output=True, text=True
    )
    if done.returncode != 0:
        sys.exit(done.stderr)
    return done.stdout


def post(server: http.client.HTTPConnection, path: str, body: dict[str, Any]) -> Any:
    server.request("POST", path, json.dumps(body).encode())
    answer = server.getresponse()
    result = json.load(answer)
    if answer.status != 200:
        sys.exit(f"{path}: {result}")
    return result


@contextlib.contextmanager
def serve(binary: str, *flags: object) -> Iterator[http.client.HTTPConnection]:
    command = [binary, "serve", *map(str, flags), "--listen=127.0.0.1:0", "--lanes=1"]
    command += ["--deadline=1m", "--drain=0s", "--towers-only"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as server:
        assert server.stdout is not None
        try:
            words = (word for line in server.stdout for word in line.split())
            url = next(word for word in words if word.startswith("http://"))
            address = url.removeprefix("http://").rstrip("/")
            with contextlib.closing(http.client.HTTPConnection(address)) as connection:
                yield connection
        finally:
            server.terminate()


def run_days(shop: Shop, days: range, arms: list[str], binary: str, *flags: object) -> list[float]:
    """Sends the visits to two servers, and returns the expected clicks of each of the arms."""
    expected = [0.0] * len(arms)
    with serve(binary, *flags) as first, serve(binary, *flags) as second:
        for customer, time, wanted in (visit for day in days for visit in shop.draw_visits(day)):
            # Without a shared Redis, the load balancer keeps each customer on one server.
            server, user = (first, second)[customer % 2], f"c{customer}"
            view = shop.act(customer, time, shop.draw_item(wanted), "view")
            post(server, "/v1/actions", {"user": user, "actions": [view]})
            prices = {f"p{i}": shop.rng.random() for i in shop.rng.sample(range(ITEMS), 30)}
            request = {"user": user, "time_ms": time + 5000, "count": PAGE_SIZE}
            request |= {"candidates": list(prices), "features": {"price": list(prices.values())}}
            shown = post(server, "/v1/recommend", request)
            pages = [
                shown
                if arm == shown["arm"]
                else post(server, "/v1/recommend", request | {"arm": arm})
                for arm in arms
            ]
            chances = [
                [
                    shop.find_chance(customer, wanted, int(x["item"][1:]), place, prices[x["item"]])
                    for place, x in enumerate(page["items"])
                ]
                for page in [*pages, shown]
            ]
            expected = [total + sum(page) for total, page in zip(expected, chances, strict=False)]
            actions = []
            for x, chance in zip(shown["items"], chances[-1], strict=True):
                if shop.rng.random() < chance:
                    actions.append(shop.act(customer, time + 9000, int(x["item"][1:]), "click"))
                    if shop.rng.random() < BUYS_OF_CLICK:
                        actions.append(shop.act(customer, time + 20_000, int(x["item"][1:]), "buy"))
            post(
                server,
                "/v1/actions",
                {"user": user, "request": shown["request"], "actions": actions},
            )
    return expected


def format_date(day: int) -> str:
    return datetime.datetime.fromtimestamp((START + day * DAY) / 1000, datetime.UTC).strftime("%F")


def train(binary: str, data: Path, out: Path, task: list[str], *settings: str) -> None:
    job = out.with_suffix(".yaml")
    job.write_text(run(binary, "job", "init", "--data", data, *task))
    changes = [f"--set={setting}" for setting in ["how.deadlines.hang=300s", *settings]]
    run(binary, "local", job, "--dir", out, "--workers", 1, *changes)


def run_loop(binary: str, folder: Path) -> None:
    shop = Shop()
    for day in range(HISTORY_DAYS):
        for customer, time, wanted in shop.draw_visits(day):
            shop.act(
                customer, time, shop.draw_item(wanted), shop.rng.choice(["view", "click", "buy"])
            )
    log, pages, former = shop.write_actions(folder / "log.csv"), folder / "pages", folder / "former"
    columns = ["--action=action", "--positive=click,buy,view", "--cut=end", "--holdout=0"]
    run(binary, "data", "import", log, *columns, "--out", folder / "first")
    train(binary, folder / "first", former, [], "what.steps=100")

    begin = HISTORY_DAYS + LOGGED_DAYS
    flags = [former, "--served", pages, "--data"]
    run_days(shop, range(HISTORY_DAYS, begin), [], binary, *flags, folder / "first")
    add = ["--served", pages, "--windows", WINDOWS, "--until", format_date(begin - 1)]
    add += [shop.write_actions(folder / "days.csv"), "--numbers=price", "--out", folder / "shown"]
    run(binary, "data", "add", folder / "first", *add)
    vectors = ["--checkpoint", former, "--name=pinnerformer", "--out", folder / "data"]
    run(binary, "data", "add-vectors", folder / "shown", *vectors)

    flags += [folder / "data", "--experiment=simulated-shop"]
    for arm, fields in ARMS.items():
        settings = [f"what.ranker.{field}" for field in fields]
        train(binary, folder / "data", folder / arm, ["--task=rank"], *settings)
        flags.append(f"--arm={arm}={folder / arm}")
    expected = run_days(shop, range(begin, begin + TEST_DAYS), list(ARMS), binary, *flags)

    report = ["--windows", WINDOWS, "--until", format_date(begin + TEST_DAYS)]
    print("This shop and its customers are simulated.\n")
    print(run(binary, "experiment", pages, *report, "--html", folder / "report.html"))
    for arm, clicks in list(zip(ARMS, expected, strict=True))[1:]:
        print(f"True lift of {arm}, for both labels: {100 * (clicks / expected[0] - 1):+.1f} %")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--ringleader", required=True)
    parser.add_argument("--keep", type=Path, help="a new folder for all files")
    o = parser.parse_args()
    with tempfile.TemporaryDirectory() as temporary:
        folder = o.keep or Path(temporary)
        folder.mkdir(exist_ok=True)
        run_loop(o.ringleader, folder)


if __name__ == "__main__":
    main()
