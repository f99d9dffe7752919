"""Compares `ringleader serve` with a Python server (serve_onnx.py) that has the same model in ONNX
Runtime. One server runs at a time. Both answer the same requests on the same machine.

  python serving.py [--run demo-run/faulted] [--data demo-run/data] [--rates 100,500]
                    [--laps 5] [--time 10s] [--json FILE]

Writes docs/internals/benchmarks.md. CPU time is that of all processes of the server.
"""
import argparse, contextlib, datetime, json, os, pathlib, signal, statistics, subprocess, sys, time, urllib.request

import pyarrow.parquet as parquet

import page

HERE = pathlib.Path(__file__).resolve().parent
ROOT = HERE.parent.parent
PORT = 7711
URL = f"http://127.0.0.1:{PORT}"
SERVERS = "Ringleader", "ONNX Runtime"


def arguments():
    p = argparse.ArgumentParser()
    p.add_argument("--ringleader", default=str(ROOT / "bin" / "ringleader"))
    p.add_argument("--run", type=pathlib.Path, default=ROOT / "demo-run" / "faulted")
    p.add_argument("--data", type=pathlib.Path, default=ROOT / "demo-run" / "data")
    p.add_argument("--rates", default="100,500", help="requests a second; the last load has no limit")
    p.add_argument("--laps", type=int, default=5)
    p.add_argument("--time", default="10s", help="length of each load")
    p.add_argument("--json", help="where every single result is kept")
    p.add_argument("--render", action="store_true", help="measure nothing, take what --json has")
    p.add_argument("--out", default=str(ROOT / "docs/internals/benchmarks.md"))
    return p.parse_args()


def command(o, server):
    if server == "Ringleader":
        return [o.ringleader, "serve", "--checkpoint", o.run, "--data", o.data, "--towers-only", "--listen", f"127.0.0.1:{PORT}"]
    checkpoint = max(path.parent for path in (o.run / "store").glob("step-*/job.json"))
    return [sys.executable, HERE / "serve_onnx.py", "--checkpoint", checkpoint, "--data", o.data, "--port", str(PORT)]


@contextlib.contextmanager
def running(o, server, as_of="end"):
    """Starts a server in a process group of its own, waits for its first answer, and ends the group."""
    process = subprocess.Popen([*command(o, server), "--as-of", as_of], stdout=subprocess.DEVNULL, start_new_session=True)
    try:
        while not answers(user := first_users(o.data, 1)[0]):
            if process.poll() is not None:
                raise SystemExit(f"serving.py: the server of {server} ended with {process.returncode}")
            time.sleep(0.2)
        yield process.pid
    finally:
        os.killpg(process.pid, signal.SIGTERM)
        process.wait()


def first_users(data, count):
    part = min((data / "sequences").glob("part-*.parquet"))
    return parquet.read_table(part, columns=["user"])["user"].to_pylist()[:count]


def answers(user):
    """Returns the recommended items, or None if no server listens yet."""
    body = json.dumps({"user": user}).encode()
    try:
        with urllib.request.urlopen(urllib.request.Request(URL + "/v1/recommend", body, {"Content-Type": "application/json"})) as response:
            return [item["item"] for item in json.load(response)["items"]]
    except urllib.error.URLError as e:
        if isinstance(e.reason, ConnectionRefusedError):
            return None
        raise


def cpu_seconds(group):
    """Returns the CPU time of all processes of a process group."""
    ticks = 0
    for stat in pathlib.Path("/proc").glob("[0-9]*/stat"):
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            fields = stat.read_text().rpartition(")")[2].split()
            if int(fields[2]) == group:
                ticks += int(fields[11]) + int(fields[12])
    return ticks / os.sysconf("SC_CLK_TCK")


def check_same_items(o: argparse.Namespace) -> None:
    """Compares the answers as of the cut. After it, only Ringleader updates the popularity in the
    items' vectors, once at its start."""
    items = []
    for server in SERVERS:
        with running(o, server, "cut"):
            items.append([answers(user) for user in first_users(o.data, 100)])
    same = statistics.fmean(len(set(a) & set(b)) / len(a) for a, b in zip(*items))
    if same < 0.99:
        raise SystemExit(f"serving.py: the servers have only {same:.1%} of the recommended items in common")


def measure(o):
    """Returns a row for each lap, server and load."""
    check_same_items(o)
    rows = []
    for lap in range(o.laps):
        for server in SERVERS if lap % 2 == 0 else reversed(SERVERS):
            with running(o, server) as group:
                for user in first_users(o.data, 100):  # warms the server up
                    answers(user)
                for rate in o.rates.split(",") + ["0"]:
                    before = cpu_seconds(group)
                    done = subprocess.run([o.ringleader, "bench", "serve", "--url", URL, "--data", o.data, "--rate", rate, "--time", o.time, "--json", "-"],
                                          check=True, stdout=subprocess.PIPE, text=True)
                    load = json.loads(done.stdout)["loads"][0]
                    rows.append(dict(server=server, lap=lap, cpu_s=cpu_seconds(group) - before, **load))
                    print(rows[-1], flush=True)
    return rows


def table(rows):
    """Returns a table with the median of all laps."""
    lines = ["| requests a second | server | answers a second | refused or failed | p50, ms | p99, ms | CPU ms an answer |", "|---|---|---|---|---|---|---|"]
    for rate in dict.fromkeys(row["rate"] for row in rows):
        for server in reversed(SERVERS):
            laps = [row for row in rows if row["rate"] == rate and row["server"] == server]
            middle = lambda value: statistics.median(value(row) for row in laps)
            cost = middle(lambda row: 1000 * row["cpu_s"] / row["answered"])
            times = " | ".join(f"{middle(lambda row: row[key]):.1f}" for key in ("p50_ms", "p99_ms"))
            lost = sum(row["refused"] + row["failed"] for row in laps)
            lines.append(f"| {rate or 'unlimited'} | {server} | {middle(lambda row: row['answered_per_s']):.0f} | {lost} | {times} "
                         f"| {cost:.2f} |")
    return "\n".join(lines)


def main():
    o = arguments()
    rows = json.loads(pathlib.Path(o.json).read_text()) if o.render else measure(o)
    if o.json and not o.render:
        pathlib.Path(o.json).write_text(json.dumps(rows, indent=1))
    laps = 1 + max(row["lap"] for row in rows)
    setting = f"Measured on {datetime.date.today()}: {page.machine()}; Ringleader {page.read_version(o.ringleader)}."
    page.write(o.out, "serving", f"{setting} Medians of {laps} laps, in which the servers ran in turn.\n\n{table(rows)}")


if __name__ == "__main__":
    main()
