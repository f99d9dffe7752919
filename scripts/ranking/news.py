"""Trains a ranker on a synthetic news site whose stories live for a day, and prints how it ranks.

  python3 scripts/ranking/news.py --ringleader bin/ringleader [--before OLD_BINARY] [--drift falling]

A story appears every half hour, and one in each four is a hit. Each reader prefers one of
five sections. The last two of 14 days are evaluated. With --drift, the click rate of the whole
site changes from day to day.
"""

import argparse
import contextlib
import json
import math
import random
import subprocess
import tempfile
import urllib.request
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any, NamedTuple

HOUR, DAY, START = 3600, 86400, 1_709_251_200
DAYS, READERS, PAGES_OF_DAY, PAGE_SIZE, STORIES_OF_DAY, SECTIONS = 14, 1000, 2000, 10, 48, 5

# The factor of all chances at a time, in days.
DRIFTS: dict[str, Callable[[float], float]] = {
    "none": lambda _: 1,
    "falling": lambda day: 0.95**day,
    "step": lambda day: 1 if day < DAYS - 4 else 0.7,
    "wave": lambda day: 1 + 0.3 * math.sin(day / 2.5),
}


class Page(NamedTuple):
    reader: int
    time: int
    stories: list[int]
    chances: list[float]
    clicks: list[bool]


def draw_pages(drift: Callable[[float], float]) -> list[Page]:
    rng = random.Random(1)
    appeal = [
        x
        for _ in range((DAYS + 1) * STORIES_OF_DAY // 4)
        for x in rng.sample([3.0, 0.6, 0.6, 0.6], 4)
    ]
    pages = []
    for time in sorted(rng.randrange(DAYS * DAY - 60) for _ in range(DAYS * PAGES_OF_DAY)):
        reader, oldest = rng.randrange(READERS), time * STORIES_OF_DAY // DAY
        stories = rng.sample(range(oldest, oldest + STORIES_OF_DAY), PAGE_SIZE)
        rate = 0.05 * drift(time / DAY)
        chances = [
            rate * appeal[s] * (2 if s % SECTIONS == reader % SECTIONS else 1) for s in stories
        ]
        pages.append(
            Page(
                reader,
                START + time,
                stories,
                chances,
                [rng.random() < chance for chance in chances],
            )
        )
    return pages


def write_logs(folder: Path, name: str, pages: list[Page]) -> list[str]:
    """Returns the arguments that name the files. Every reader has also read the weather."""
    rows = [(p, s, c) for p in pages for s, c in zip(p.stories, p.clicks, strict=True)]
    actions, shown = folder / f"{name}.csv", folder / f"{name}-shown.csv"
    weather = "".join(f"r{reader},{START + reader},weather\n" for reader in range(READERS))
    actions.write_text(
        "user,time,item\n"
        + weather
        + "".join(f"r{p.reader},{p.time + 20},s{s}\n" for p, s, c in rows if c)
    )
    shown.write_text(
        "user,time,item,click,section\n"
        + "".join(f"r{p.reader},{p.time},s{s},{c:d},{s % SECTIONS}\n" for p, s, c in rows)
    )
    return [str(actions), "--requests", str(shown)]


def run(*command: object) -> str:
    return subprocess.run(
        [str(word) for word in command], check=True, capture_output=True, text=True
    ).stdout


def train(binary: str, folder: Path, logs: list[str]) -> None:
    """Imports the logs into folder/data, and trains folder/ranker."""
    columns = ["--labels=click", "--categories=section", "--holdout=0"]
    ends = {"cut": 2, "rank-cut": DAYS - 2, "rank-until": DAYS}
    times = [f"--{name}={START + day * DAY}" for name, day in ends.items()]
    run(binary, "data", "import", *logs, *columns, *times, "--out", folder / "data")
    (folder / "job.yaml").write_text(
        run(binary, "job", "init", "--data", folder / "data", "--task", "rank")
    )
    run(binary, "local", folder / "job.yaml", "--dir", folder / "ranker", "--workers", 1)


def evaluate(binary: str, folder: Path) -> tuple[float, dict[str, Any]]:
    """Returns the observed rate of clicks, and the figures of each ranker."""
    label = json.loads(
        run(binary, "evaluate", folder / "ranker", "--data", folder / "data", "--json", "-")
    )["labels"][0]
    return label["observed_rate"], {figures["name"]: figures for figures in label["rankers"]}


@contextlib.contextmanager
def serve(binary: str, folder: Path, end: int) -> Iterator[str]:
    """Serves the ranker with the data up to a time, and yields its address."""
    command = [binary, "serve", f"--ranker={folder}/ranker", f"--data={folder}/data"]
    command += [f"--as-of={end}", "--listen=127.0.0.1:0", "--deadline=1m"]
    with subprocess.Popen(
        command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
    ) as server:
        assert server.stdout is not None
        try:
            yield next(
                word
                for line in server.stdout
                for word in line.replace("=", " ").split()
                if word.startswith("http://")
            )
        finally:
            server.terminate()


def calibrate_new_stories(
    url: str, pages: list[Page], first_shown: dict[int, int], known_until: list[int]
) -> float:
    """Returns predicted by expected clicks, on the stories that were not shown before each page's counters."""
    predicted = expected = 0.0
    for page, until in zip(pages, known_until, strict=True):
        new = {
            f"s{s}": chance
            for s, chance in zip(page.stories, page.chances, strict=True)
            if first_shown[s] >= until
        }
        if new:
            body = {
                "user": f"r{page.reader}",
                "time_ms": 1000 * page.time,
                "candidates": list(new),
                "features": {"section": [int(story[1:]) % SECTIONS for story in new]},
            }
            request = urllib.request.Request(
                url.rstrip("/") + "/v1/recommend",
                json.dumps(body).encode(),
                {"Content-Type": "application/json"},
            )
            with urllib.request.urlopen(request) as answer:
                predicted += sum(item["score"] for item in json.load(answer)["items"])
            expected += sum(new.values())
    return predicted / expected


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--ringleader", required=True)
    parser.add_argument("--before", help="an earlier release, whose ranker is evaluated too")
    parser.add_argument("--drift", choices=DRIFTS, default="none")
    o = parser.parse_args()
    pages = draw_pages(DRIFTS[o.drift])
    first_shown = {story: page.time for page in reversed(pages) for story in page.stories}
    with tempfile.TemporaryDirectory() as temporary:
        folder = Path(temporary)
        logs = write_logs(folder, "log", pages)
        train(o.ringleader, folder, logs)
        rate, figures = evaluate(o.ringleader, folder)
        midnight = START + (DAYS - 2) * DAY
        later = [page for page in pages if page.time >= midnight]
        with serve(o.ringleader, folder, START + DAYS * DAY - 120) as url:
            hourly = calibrate_new_stories(
                url, later, first_shown, [page.time // HOUR * HOUR for page in later]
            )
        today = [page for page in later if page.time < midnight + DAY]
        with serve(o.ringleader, folder, midnight - 1) as url:
            nightly = calibrate_new_stories(url, today, first_shown, [midnight] * len(today))
        rows = [
            ("hourly data", figures["model"], f"{hourly:.2f}"),
            ("nightly data", figures["model_nightly"], f"{nightly:.2f}"),
        ]
        if o.before:
            (folder / "before").mkdir()
            train(o.before, folder / "before", logs)
            rows.append(
                ("the earlier release", evaluate(o.ringleader, folder / "before")[1]["model"], "")
            )
    print(
        "| | page AUC | predicted by observed clicks | by expected clicks, for new stories |\n|---|---|---|---|"
    )
    for name, ranker, new in rows:
        print(
            f"| {name} | {ranker['page_auc']:.3f} | {ranker['predicted_rate'] / rate:.2f} | {new} |"
        )


if __name__ == "__main__":
    main()
