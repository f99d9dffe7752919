"""Puts each user's actions one day apart, so that a window of N days holds the next N actions.

Usage: python daily_clock.py log.csv events.csv

Both files have the columns user, item and time, in Unix seconds. Every user's last action falls on
2023-11-15. Actions with equal times are shuffled, because their order in a file can be predictable.
"""

import csv
import random
import sys
from collections import defaultdict
from datetime import datetime, timezone

DAY = 86_400
LAST_DAY = int(datetime(2023, 11, 15, tzinfo=timezone.utc).timestamp())


def main(source: str, destination: str) -> None:
    tiebreaks = random.Random(1)
    histories: dict[str, list[tuple[int, float, str]]] = defaultdict(list)
    with open(source, newline="", encoding="utf-8") as file:
        for row in csv.DictReader(file):
            histories[row["user"]].append((int(row["time"]), tiebreaks.random(), row["item"]))

    with open(destination, "w", newline="", encoding="utf-8") as file:
        events = csv.writer(file, lineterminator="\n")
        events.writerow(["user", "item", "time"])
        for user, history in histories.items():
            first_day = LAST_DAY - DAY * (len(history) - 1)
            for days, (_, _, item) in enumerate(sorted(history)):
                events.writerow([user, item, first_day + DAY * days])


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    main(sys.argv[1], sys.argv[2])
