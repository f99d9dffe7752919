"""Checks ranking by money, and exploration, on a simulated shop with real servers.

  python3 scripts/ranking/money.py --ringleader bin/ringleader [--keep FOLDER]

The shop begins with only its orders, and logs its own order through a server without a model. A
ranker trains on that log. One arm then ranks by the chance of a purchase, and one by that times the
price. Finally the best item of all enters the shop, once with exploration and once without.
"""

import argparse
import json
import random
import sys
import tempfile
from pathlib import Path

from loop import DAY, START, format_date, post, run, serve, train

CUSTOMERS, ITEMS, PAGE_SIZE, VISITS_OF_DAY = 1000, 30, 4, 600
ORDERS_END, LOG_END, TEST_END = 10, 16, 19  # days
NEW_ITEM = "new"


class Shop:
    def __init__(self) -> None:
        self.rng = random.Random(1)
        self.chances = {f"p{i}": 0.02 + 0.28 * i / (ITEMS - 1) for i in range(ITEMS)}
        self.prices = {item: self.rng.choice([10, 20, 80]) for item in self.chances}
        self.orders: list[str] = []

    def write_orders(self, path: Path) -> Path:
        path.write_text("user,time,item\n" + "".join(self.orders))
        self.orders = []
        return path

    def make_request(self, user: str, time: int, count: int) -> dict[str, object]:
        items = self.rng.sample(list(self.chances), len(self.chances))
        return {
            "user": user,
            "actions": [],
            "time_ms": time,
            "request": f"{user}-{time}",
            "count": count,
            "candidates": items,
            "features": {"price": [self.prices[item] for item in items]},
        }

    def run_days(self, days: range, binary: str, *flags: object) -> int:
        """Returns how often the new item was shown."""
        shown = 0
        with serve(binary, *flags) as server:
            for visit in range(days.start * VISITS_OF_DAY, days.stop * VISITS_OF_DAY):
                user = f"c{self.rng.randrange(CUSTOMERS)}"
                time = START + 1000 + visit * DAY // VISITS_OF_DAY
                page = post(server, "/v1/recommend", self.make_request(user, time, PAGE_SIZE))
                items = [x["item"] for x in page["items"]]
                shown += NEW_ITEM in items
                bought = [item for item in items if self.rng.random() < self.chances[item]]
                self.orders += [f"{user},{time + 9000},{item}\n" for item in bought]
                actions = [
                    {"item": item, "time_ms": time + 9000, "value": self.prices[item]}
                    for item in bought
                ]
                if actions:
                    body = {"user": user, "request": page["request"], "actions": actions}
                    post(server, "/v1/actions", body)
        return shown


def add_log(binary: str, shop: Shop, data: Path, pages: Path, end: int) -> Path:
    out = pages.with_name(f"{pages.name}-data")
    flags = ["--served", pages, "--windows=buy=1m", "--until", format_date(end - 1), "--out", out]
    run(binary, "data", "add", data, shop.write_orders(pages.with_suffix(".csv")), *flags)
    return out


def compare_revenue(binary: str, shop: Shop, data: Path, folder: Path) -> float:
    """Returns the lower end of the interval of the lift."""
    arms = [
        {"name": "sales", "ranker": "ranker"},
        {"name": "money", "ranker": "ranker", "rank_by": "buy*price"},
    ]
    file, pages, report = folder / "arms.yaml", folder / "test", folder / "report.json"
    file.write_text(json.dumps({"experiment": "money", "arms": arms}))
    flags = ["--data", data, "--served", pages, "--arms", file]
    shop.run_days(range(LOG_END, TEST_END), binary, *flags)
    shop.orders = []
    print(run(binary, "experiment", pages, "--windows=buy=1m", "--json", report))
    figures = json.loads(report.read_text())["labels"][0]["arms"]
    return float(figures[1]["value"]["lift"]["interval_95"][0])


def rank_new_item(binary: str, shop: Shop, data: Path, folder: Path, share: float) -> float:
    """Returns the new item's mean place after some days, and a new training."""
    pages, ranker = folder / f"explore-{100 * share:.0f}", folder / f"ranker-{100 * share:.0f}"
    flags = ["--data", data, "--served", pages, "--ranker", folder / "ranker", "--explore", share]
    shown = shop.run_days(range(LOG_END, TEST_END), binary, *flags)
    later = add_log(binary, shop, data, pages, TEST_END)
    train(binary, later, ranker, ["--task=rank"])
    places = []
    with serve(binary, "--data", later, "--ranker", ranker) as server:
        for customer in range(100):
            request = shop.make_request(f"c{customer}", START + TEST_END * DAY + 1000, ITEMS + 1)
            items = [x["item"] for x in post(server, "/v1/recommend", request)["items"]]
            places.append(1 + items.index(NEW_ITEM))
    place = sum(places) / len(places)
    print(f"--explore {share}: the best item was shown {shown} times, and has place {place:.1f}")
    return place


def run_checks(binary: str, folder: Path) -> None:
    shop = Shop()
    for order in range(ORDERS_END * VISITS_OF_DAY):
        time = START + 1000 + order * DAY // VISITS_OF_DAY
        shop.orders.append(f"c{order % CUSTOMERS},{time},p{shop.rng.randrange(ITEMS)}\n")
    orders, first = shop.write_orders(folder / "orders.csv"), folder / "first"
    run(binary, "data", "import", orders, "--cut=end", "--holdout=0", "--out", first)
    shop.run_days(range(ORDERS_END, LOG_END), binary, "--data", first, "--served", folder / "own")
    data = add_log(binary, shop, first, folder / "own", LOG_END)
    train(binary, data, folder / "ranker", ["--task=rank"])

    print("This shop and its customers are simulated.\n")
    least_lift = compare_revenue(binary, shop, data, folder)
    shop.chances[NEW_ITEM], shop.prices[NEW_ITEM] = 0.5, 20
    without, explored = (rank_new_item(binary, shop, data, folder, share) for share in (0, 0.05))
    if least_lift <= 0 or explored >= 1.5 or without <= PAGE_SIZE:
        sys.exit("expected a gain in revenue, and the first place only with exploration")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--ringleader", required=True)
    parser.add_argument("--keep", type=Path, help="a new folder for all files")
    o = parser.parse_args()
    with tempfile.TemporaryDirectory() as temporary:
        folder = o.keep or Path(temporary)
        folder.mkdir(exist_ok=True)
        run_checks(o.ringleader, folder)


if __name__ == "__main__":
    main()
