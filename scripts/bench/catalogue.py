"""Measures the way from an import to the server with large catalogues, on MinIO and one thread.
Prints a table for each size, and one for the learned score.

    python catalogue.py --minio BINARY [--before BINARY] [--sizes small,items,users] [--limit 60]

--score measures only the learned score and the requests.
"""

import argparse
import contextlib
import datetime
import json
import os
import re
import resource
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
import urllib.request
from collections.abc import Iterator
from pathlib import Path

import faiss
import numpy as np
import page

ROOT = Path(__file__).resolve().parents[2]
SIZES = {"small": (100_000, 100_000), "items": (1_000_000, 100_000), "users": (100_000, 1_000_000)}
KEY, REQUESTS = "benchmark-only", 500
MODEL = "s3://bench/run --data s3://bench/data"
IMPORT = "data import log --vectors vectors --min-item-users 0 --memory 2GB --out s3://bench/{}"
TRAIN = "local job.yaml --dir run --workers 1 --lanes 1"
JOB = """what: {data: "s3://bench/data", steps: 60, shards: 4, users_per_shard: 16, model: {preset: tiny}}
how: {store: "s3://bench/run", deadlines: {hang: 2m, assemble: 10m}}
"""
OPENER = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def find_address() -> str:
    with socket.create_server(("127.0.0.1", 0)) as server:
        return f"127.0.0.1:{server.getsockname()[1]}"


@contextlib.contextmanager
def run_server(command: list[str], health: str) -> Iterator[int]:
    """Yields the id of a process when it answers at a URL. Its output is in server.log."""
    Path("server.log").unlink(missing_ok=True)
    with open("server.log", "w") as log, subprocess.Popen(command, stdout=log, stderr=log) as child:
        try:
            while child.poll() is None:
                with contextlib.suppress(OSError), OPENER.open(health):
                    break
                time.sleep(0.2)
            else:
                raise SystemExit(f"catalogue.py: {command}:\n{Path('server.log').read_text()}")
            yield child.pid
        finally:
            child.kill()


def run_command(binary: str, line: str, limit: int) -> str:
    """Returns the CPU time and the peak memory of a command. A limit of 0 is none."""
    with open("command.log", "w") as log:
        child = subprocess.Popen([binary, *line.split()], stdout=log, stderr=log)
        if limit:
            resource.prlimit(child.pid, resource.RLIMIT_CPU, (limit, limit))
        _, child.returncode, used = os.wait4(child.pid, 0)
    seconds = used.ru_utime + used.ru_stime
    if limit and child.returncode:
        print(Path("command.log").read_text()[-300:])
        end = "stopped" if child.returncode == signal.SIGKILL else "failed"
        return f"{end} at {seconds:.0f} s, {used.ru_maxrss * 1024e-9:.2f} GB"
    if child.returncode:
        raise SystemExit(f"catalogue.py: {line}:\n{Path('command.log').read_text()}")
    return f"{seconds:.1f} s, {used.ru_maxrss * 1024e-9:.2f} GB"


def read_cpu_seconds(pid: int) -> float:
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def serve(binary: str, *flags: str) -> tuple[list[str], list[set[str]]]:
    """Returns the CPU time of the start, of 100 candidates and of a request, and the answers."""
    address = find_address()
    command = [binary, "serve", *MODEL.split(), f"--listen={address}", "--deadline=1m", *flags]
    with run_server([*command, "--reload=0"], f"http://{address}/healthz") as pid:
        peak = re.findall(r"VmHWM:\s*(\d+)", Path(f"/proc/{pid}/status").read_text())[0]
        cells = [f"{read_cpu_seconds(pid):.1f} s, {int(peak) * 1024e-9:.2f} GB"]
        kinds: list[dict[str, object]] = [{"candidates": [str(i * 997) for i in range(100)]}, {}]
        for fields in kinds:
            began, answers = read_cpu_seconds(pid), []
            for user in range(REQUESTS):
                body = json.dumps({"user": str(user), "skip_seen": True} | fields).encode()
                with OPENER.open(f"http://{address}/v1/recommend", body) as answer:
                    answers.append({x["item"] for x in json.load(answer)["items"]})
            cells.append(f"{(read_cpu_seconds(pid) - began) * 1000 / REQUESTS:.2f} ms")
    return cells, answers


def write_inputs(items: int, users: int) -> None:
    # In a process of its own, because a child's peak memory begins at that of its parent.
    subprocess.check_call(
        [sys.executable, Path(__file__).with_name("catalogue_log.py"), str(items), str(users)]
    )
    Path("job.yaml").write_text(JOB)


def measure_score(binary: str) -> dict[str, str]:
    """Starts a server that must fit the learned score, and one that finds it in the cache."""
    shutil.rmtree("ringleader/scores", ignore_errors=True)
    (start, candidates, request), exact = serve(binary)
    (indexed_start, _, indexed_request), found = serve(binary, "--index")
    recall = np.mean([len(a & b) / len(b) for a, b in zip(found, exact, strict=True)])
    return {
        "start of `serve`, with the fit": start,
        "100 candidates": candidates,
        "a request": request,
        "start with `--index`, fit cached": indexed_start,
        "a request with `--index`": f"{indexed_request}, recall {recall:.3f}",
    }


def measure_size(items: int, users: int, binaries: list[str], limit: int) -> dict[str, list[str]]:
    """Returns a cell for each binary, by stage. The last one's results are the next stage's input."""
    *earlier, today = binaries
    rows = {}
    for stage, line in {
        "import": IMPORT,
        "60 steps": TRAIN,
        "`evaluate` with baselines": f"evaluate {MODEL}",
        "`embed`": f"embed {MODEL} --out {{}}",
    }.items():
        is_compared = stage == "import" or (items == users and stage not in ("60 steps", "`embed`"))
        cells = [run_command(b, line.format("old"), limit) if is_compared else "" for b in earlier]
        rows[stage] = [*cells, run_command(today, line.format("data"), 0)]
        print(stage, rows[stage], flush=True)
    rows["start with `--embeddings`"] = [
        *("" for _ in earlier),
        serve(today, "--embeddings=data")[0][0],
    ]
    return rows


def compare_search() -> str:
    """Times the exact search of scoring.BenchmarkSearch, and FAISS's of the same size."""
    flags = ["-vet=off", "-run=^$", "-bench=Search", "-benchtime=100x"]
    command = ["go", "test", *flags, "./recommender/scoring"]
    ours = float(
        re.findall(r"([\d.]+) cpu-ms/user", subprocess.check_output(command, text=True))[0]
    )
    faiss.omp_set_num_threads(1)
    faiss.cvar.distance_compute_blas_threshold = 20
    vectors = np.random.default_rng(0).standard_normal((95_000, 32), np.float32)
    index = faiss.IndexFlatIP(32)
    index.add(vectors)
    began = time.process_time()
    index.search(vectors[:3200], 50)
    theirs = (time.process_time() - began) * 1000 / 3200
    return (
        f"Ringleader needs {ours:.2f} ms for a user, and FAISS {faiss.__version__} {theirs:.2f} ms."
    )


def print_table(heads: list[str], rows: dict[str, list[str]]) -> None:
    lines = [[stage, *cells] for stage, cells in rows.items()]
    print(f"\n{page.format_table(['', *heads], lines)}\n", flush=True)


def read_version(binary: str) -> str:
    return subprocess.check_output([binary, "version"], text=True).split()[1].partition("+")[0]


def main() -> None:
    parser = argparse.ArgumentParser()
    parser.add_argument("--ringleader", default=ROOT / "bin/ringleader", type=Path)
    parser.add_argument("--before", type=Path, help="an earlier binary, which gets a column too")
    parser.add_argument("--minio", type=Path, required=True)
    parser.add_argument("--sizes", default=",".join(SIZES))
    parser.add_argument("--limit", type=int, default=60, help="CPU seconds of an earlier command")
    parser.add_argument("--score", action="store_true", help="only the learned score and requests")
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that the servers are ended
    binaries = [str(b.resolve()) for b in (options.before, options.ringleader) if b]
    minio = options.minio.resolve()
    print(f"Measured on {datetime.date.today()}: {page.machine()}.")
    if "small" in options.sizes and not options.score:
        with contextlib.chdir(ROOT):
            print(compare_search())
    heads: list[str] = []
    scores: dict[str, list[str]] = {}
    for size in options.sizes.split(","):
        with tempfile.TemporaryDirectory() as folder, contextlib.chdir(folder):
            address, chosen = find_address(), binaries[-1:] if size == "users" else binaries
            os.makedirs("objects/bench")
            os.environ.update(
                AWS_ENDPOINT_URL=f"http://{address}",
                AWS_ACCESS_KEY_ID=KEY,
                AWS_SECRET_ACCESS_KEY=KEY,
                MINIO_ROOT_USER=KEY,
                MINIO_ROOT_PASSWORD=KEY,
                MINIO_UPDATE="off",
                MINIO_BROWSER="off",
                AWS_REGION="us-east-1",
                GOMAXPROCS="1",
                TMPDIR=folder,
                XDG_CACHE_HOME=folder,
            )
            command = [str(minio), "server", "objects", "--certs-dir=certs", f"--address={address}"]
            with run_server(command, f"http://{address}/minio/health/cluster"):
                write_inputs(*SIZES[size])
                if options.score:
                    for line in IMPORT.format("data"), TRAIN:
                        run_command(binaries[-1], line, 0)
                else:
                    rows = measure_size(*SIZES[size], chosen, options.limit)
                    print_table([f"{size}, {read_version(b)}" for b in chosen], rows)
                for binary in binaries:
                    for stage, cell in measure_score(binary).items():
                        scores.setdefault(stage, []).append(cell)
                    version = read_version(binary)
                    heads.append("{:,} items, {:,} users, ".format(*SIZES[size]) + version)
    print_table(heads, scores)


if __name__ == "__main__":
    main()
