"""Measures what the served log and a second arm cost a server, and what it answers under overload.

    make bench-serve-load BENCH_LOAD="[--rounds 5] [--dry-run]"

Without --dry-run, the tables go to the manual.
"""

import argparse
import contextlib
import datetime
import http.client
import json
import os
import re
import statistics
import subprocess
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import page
import random_shop as shop
from serving_ranker import encode_requests, train_ranker

SHOWN, REPEATS = 20, 10  # items of an answer; passes over the requests of a round
OVERLOAD = 3


@contextlib.contextmanager
def start_server(binary: Path, *flags: str) -> Iterator[tuple[subprocess.Popen[str], str]]:
    """Gives the process and its address."""
    command = [str(binary), "serve", *flags, "--listen=127.0.0.1:0", "--lanes=1", "--drain=0s"]
    with subprocess.Popen(
        command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True
    ) as server:
        try:
            assert server.stdout is not None
            ready = re.search(r"http://([^/]+)/", server.stdout.readline())
            if not ready:
                raise SystemExit(f"serving_load.py: {command} has not started")
            yield server, ready[1]
        finally:
            server.terminate()


def time_servers(binary: Path, bodies: list[bytes], *variants: list[str]) -> list[float]:
    """Returns each server's CPU seconds for a request, with the files that it writes at its end.

    The servers take turns, so that a slow moment of the machine hits all of them.
    """
    with contextlib.ExitStack() as stack:
        started = [stack.enter_context(start_server(binary, *flags)) for flags in variants]
        connections = [http.client.HTTPConnection(address) for _, address in started]
        clocks = [~server.pid << 3 | 2 for server, _ in started]  # of all threads of a process
        began = [time.clock_gettime(clock) for clock in clocks]
        for body in bodies * REPEATS:
            for connection in connections:
                connection.request("POST", "/v1/recommend", body)
                if len((answer := json.load(connection.getresponse())).get("items", [])) != SHOWN:
                    raise SystemExit(f"serving_load.py: the answer is {str(answer)[:300]}")
        seconds = []
        for (server, _), connection, start in zip(started, connections, began, strict=True):
            connection.close()
            server.terminate()
            usage = os.wait4(server.pid, 0)[2]
            seconds.append((usage.ru_utime + usage.ru_stime - start) / (len(bodies) * REPEATS))
        return seconds


def measure_log(binary: Path, run: Path, data: Path, has_features: bool, rounds: int) -> list[str]:
    requests = [json.loads(body) | {"count": SHOWN} for body in encode_requests(200, has_features)]
    bodies = [json.dumps(request, separators=(",", ":")).encode() for request in requests]
    plain = [f"--ranker={run}", f"--data={data}", "--deadline=1m"]
    logged = [*plain, f"--served={data}.pages"]
    times = [time_servers(binary, bodies, plain, logged) for _ in range(rounds)]
    title = f"{shop.NUMBERS} numbers, {shop.CATEGORIES} categories" if has_features else "none"
    medians = [f"{1000 * statistics.median(column):.2f}" for column in zip(*times, strict=True)]
    return [title, *medians, f"{100 * statistics.median(b / a - 1 for a, b in times):+.0f} %"]


def measure_memory(binary: Path, run: Path, data: Path) -> str:
    mib = []
    for arms in [f"--ranker={run}"], ["--experiment=e", f"--arm=a={run}", f"--arm=b={run}"]:
        with start_server(binary, f"--data={data}", *arms) as (server, _):
            status = Path(f"/proc/{server.pid}/status").read_text()
            mib.append(int(status.split("VmHWM:")[1].split()[0]) // 1024)
    return f"A server's start takes {mib[0]} MiB with one ranker, and {mib[1]} MiB with two arms."


def measure_overload(binary: Path, run: Path, data: Path, rounds: int) -> list[list[str]]:
    with start_server(binary, f"--ranker={run}", f"--data={data}") as (_, address):

        def send_load(rate: int, clients: int) -> Any:
            flags = [f"--url=http://{address}", f"--data={data}", "--candidates=1000", "--json"]
            flags += [f"--rate={rate}", f"--clients={clients}"]
            return json.loads(shop.run_ringleader(binary, "bench", "serve", *flags))["loads"][0]

        at_capacity, overloaded = [], []
        for _ in range(rounds):
            at_capacity.append(send_load(0, 4))
            overloaded.append(send_load(round(OVERLOAD * at_capacity[-1]["answered_per_s"]), 1000))
    columns = ["answered_per_s", "refused", "failed", "p99_ms"]
    return [
        [title, *(f"{statistics.median(load[name] for load in loads):.0f}" for name in columns)]
        for title, loads in [("its capacity", at_capacity), (f"{OVERLOAD} times that", overloaded)]
    ]


def main() -> None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--ringleader", default=page.ROOT / "bin/ringleader", type=Path)
    parser.add_argument("--rounds", type=int, default=5, choices=range(1, 20))
    parser.add_argument("--dry-run", action="store_true", help="only print the tables")
    options = parser.parse_args()
    binary, rows = options.ringleader.resolve(), []
    with tempfile.TemporaryDirectory() as folder:
        shop.write_shop(Path(folder))
        for has_features in True, False:
            data = shop.import_shop(binary, Path(folder), has_features)
            run = train_ranker(binary, data)
            rows.append(measure_log(binary, run, data, has_features, options.rounds))
        loads = measure_overload(binary, run, data, options.rounds)
        version = page.read_version(binary)
        parts = [
            f"Measured on {datetime.date.today()}: {page.machine()}; Ringleader {version}. "
            + f"Medians of {options.rounds} rounds.",
            page.format_table(["own features", "CPU ms", "with `--served`", "change"], rows),
            page.format_table(["load", "answers a second", "refused", "failed", "p99, ms"], loads),
            measure_memory(binary, run, data),
        ]
    print("\n\n".join(parts))
    if not options.dry_run:
        page.write(page.BENCHMARKS, "serving-load", "\n\n".join(parts))


if __name__ == "__main__":
    main()
