"""Times a ranker's requests beside its network in ONNX Runtime, with and without own features.

    make bench-serve-ranker BENCH_RANKER="[--rounds 5] [--dry-run]"

Ringleader is timed for the whole request. ONNX Runtime has the checkpoint's weights, and gets
random tensors in place of finished inputs. The table has the ratios of their CPU times.
Without --dry-run, the table goes to the manual.
"""

import argparse
import contextlib
import datetime
import functools
import http.client
import itertools
import json
import math
import os
import re
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import grpc
import numpy as np
import onnxruntime
import page
import random_shop as shop
from onnx import helper
from safetensors.numpy import load_file
from serve_onnx import Graph

HEADS, LAYERS, CROSS = 2, 2, 2  # the defaults of a job
REQUESTS = 40  # of a round
TITLES = ["own features", "candidates", "ONNX Runtime, ms", "HTTP", "gRPC", "first of the day"]
TITLES += ["HTTP, AVX2 only", "gRPC, AVX2 only"]


def train_ranker(binary: Path, data: Path) -> Path:
    """Trains the default ranker for two steps, since its time does not depend on the weights."""
    job, run = data.with_suffix(".yaml"), data.with_suffix(".run")
    what = {"data": str(data), "task": "rank", "steps": 2, "shards": 1}
    job.write_text(json.dumps({"what": what | {"ranker": {"tower": "transformer"}}}))
    shop.run_ringleader(binary, "local", job, f"--dir={run}", "--workers=1")
    return run


def build_tower(g: Graph) -> str:
    """Returns the summary of the past. The last layer computes only the token that is read."""
    phase = "tower.age.phase"
    parts = [g.run("Gather", "vectors", "past_item")]
    parts.append(g.run("Gather", g.weight("tower.action.weight"), "past_action"))
    parts.append(g.encode_time("angles", "log_age", phase))
    x = g.linear(g.run("Concat", *parts, axis=1), "tower.tokens")
    x = g.run("Concat", x, g.linear("user", "tower.request"), axis=0)
    for i in range(LAYERS):
        block = f"tower.blocks.{i}"
        read = g.constant("newest", np.array([-1])) if i == LAYERS - 1 else None
        heads = g.attention(g.norm(x, f"{block}.norm1"), f"{block}.attention", HEADS, None, read)
        if read:
            x = g.run("Gather", x, read)
        x = g.run("Add", x, g.linear(heads, f"{block}.attention.output"))
        hidden = g.run("Gelu", g.linear(g.norm(x, f"{block}.norm2"), f"{block}.ffn.up"))
        x = g.run("Add", x, g.linear(hidden, f"{block}.ffn.down"))
    return g.linear(g.norm(x, "tower.norm"), "tower.read")


def build_ranker(g: Graph, has_features: bool) -> str:
    """Returns the logits of the network of recommender/model/rankernetwork.go."""
    vector = g.run("Gather", "vectors", "item")
    v = g.linear(vector, "item")
    u = g.run("Expand", g.linear("user", "user"), g.run("Shape", v))
    query = g.linear(vector, "tower.item")
    o = g.run("Expand", build_tower(g), g.run("Shape", query))
    parts = [g.linear(vector, "candidate")]
    parts += [g.run("Gather", g.weight(f"{name}.weight"), name) for name in ("interest", "surface")]
    parts += ["numbers", u, v, g.run("Mul", u, v), o, g.run("Mul", o, query)]
    if has_features:
        rows = g.run("Flatten", g.run("Gather", g.weight("features.table.weight"), "rows"))
        parts += [g.linear("ramps", "features.numbers"), g.linear(rows, "features.categories")]
    x = first = g.run("Concat", *parts, axis=1)
    for i in range(CROSS):
        x = g.run("Add", x, g.run("Mul", first, g.linear(x, f"cross.{i}")))
    for name in "up", "middle":
        x = g.run("Gelu", g.linear(x, name))
    return g.linear(x, "heads")


def count_numbers(weights: dict[str, Any]) -> int:
    """Returns the inputs that the host computes: counters, match counts and a similarity."""
    maps = ["candidate", "user", "item", "item", "tower.read", "tower.item"]
    maps += ["features.numbers", "features.categories"]
    others = sum(len(weights.get(f"{name}.bias", ())) for name in maps)
    others += sum(weights[f"{name}.weight"].shape[1] for name in ("interest", "surface"))
    return int(weights["up.weight"].shape[1] - others)


def open_peer(run: Path, data: Path, candidates: int) -> Callable[[], Any]:
    """Returns a function that runs the network once."""
    checkpoint = max(path.parent for path in (run / "store").glob("step-*/job.json"))
    weights = {}
    for part in checkpoint.glob("model-*.safetensors"):
        weights |= load_file(part)
    vectors = load_file(data / "item_vectors.safetensors")["vectors"].astype(np.float32)
    has_features = "features.table.weight" in weights
    g = Graph(weights)
    g.constant("vectors", vectors)
    logits = build_ranker(g, has_features)
    if unused := weights.keys() - g.constants.keys() - {"tower.age.phase"}:
        raise SystemExit(f"serving_ranker.py: the peer lacks the tensors {sorted(unused)}")

    rng = np.random.default_rng(1)
    feed = {
        "item": rng.integers(len(vectors), size=candidates),
        "interest": rng.integers(shop.INTERESTS, size=candidates),
        "surface": np.zeros(candidates, np.int64),
        "numbers": rng.random((candidates, count_numbers(weights)), np.float32),
        "user": rng.random((1, vectors.shape[1]), np.float32),
        "past_item": rng.integers(len(vectors), size=shop.ACTIONS),
        "past_action": np.zeros(shop.ACTIONS, np.int64),
        "angles": math.tau * rng.random((shop.ACTIONS, 8), np.float32),
        "log_age": rng.random((shop.ACTIONS, 1), np.float32),
    }
    if has_features:
        ramps = weights["features.numbers.weight"].shape[1]
        table = len(weights["features.table.weight"])
        feed["ramps"] = rng.random((candidates, ramps), np.float32)
        feed["rows"] = rng.integers(table, size=(candidates, shop.CATEGORIES))
    inputs = {name: (helper.np_dtype_to_tensor_dtype(x.dtype), x.shape) for name, x in feed.items()}
    session = g.session(inputs, logits)
    return lambda: session.run(None, feed)


def encode_requests(candidates: int, has_features: bool) -> list[bytes]:
    """Returns the requests of a round. Each feature has a value for each candidate."""
    rng = np.random.default_rng(2)
    bodies = []
    for user in range(REQUESTS):
        items = rng.choice(shop.ITEMS, candidates, replace=False)
        request: dict[str, Any] = {"user": str(user), "candidates": list(map(str, items))}
        if has_features:
            limits = {f"number{i}": 10_000 for i in range(shop.NUMBERS)}
            limits |= {f"category{i}": shop.VALUES for i in range(shop.CATEGORIES)}
            request["features"] = {
                name: rng.integers(limit, size=candidates).tolist()
                for name, limit in limits.items()
            }
        bodies.append(json.dumps(request, separators=(",", ":")).encode())
    return bodies


def encode_calls(bodies: list[bytes]) -> list[bytes]:
    """Returns the same requests as messages of gRPC."""
    calls = []
    for request in map(json.loads, bodies):
        features = request.get("features", {})
        call = load_messages().RecommendRequest(
            user=request["user"],
            candidates={"items": request["candidates"]},
            features={name: {"numbers": {"values": x}} for name, x in features.items()},
        )
        calls.append(call.SerializeToString())
    return calls


@functools.cache
def load_messages() -> Any:
    sys.path.append(str(page.ROOT / "proto/servingpb"))
    return grpc.protos("serving.proto")


class Server:
    """Sends rounds of requests to a server, and returns its CPU seconds for one request."""

    def __init__(self, pid: int, address: str, channel: grpc.Channel) -> None:
        self.clock = ~pid << 3 | 2  # Linux's clock of all threads of a process
        self.address = address
        self.call = channel.unary_unary(
            "/ringleader.serving.v1.RecommendService/Recommend",
            response_deserializer=load_messages().RecommendResponse.FromString,
        )
        self.days = itertools.count(shop.LAST_DAY + 1)

    def time_http(self, bodies: list[bytes]) -> float:
        with contextlib.closing(http.client.HTTPConnection(self.address)) as connection:
            began = time.clock_gettime(self.clock)
            for body in bodies:
                connection.request("POST", "/v1/recommend", body)
                answer = json.load(connection.getresponse())
                if answer.get("actions", 0) < shop.ACTIONS or "default_features" in answer:
                    raise SystemExit(f"serving_ranker.py: the answer is {str(answer)[:300]}")
            return (time.clock_gettime(self.clock) - began) / len(bodies)

    def time_grpc(self, calls: list[bytes]) -> float:
        began = time.clock_gettime(self.clock)
        for call in calls:
            answer = self.call(call)
            if answer.actions < shop.ACTIONS or answer.default_features:
                raise SystemExit(f"serving_ranker.py: the answer is {str(answer)[:300]}")
        return (time.clock_gettime(self.clock) - began) / len(calls)

    def time_new_day(self, bodies: list[bytes]) -> float:
        """Moves the requests to a day for which the server has no vector of any user yet."""
        time_ms = 1000 * (shop.START + next(self.days) * shop.DAY)
        return self.time_http([body[:-1] + b',"time_ms":%d}' % time_ms for body in bodies])


@contextlib.contextmanager
def start_server(binary: Path, run: Path, data: Path, is_avx2: bool = False) -> Iterator[Server]:
    command = [binary, "serve", f"--ranker={run}", f"--data={data}", "--listen=127.0.0.1:0"]
    command += ["--lanes=1", "--deadline=1m", "--drain=0s", "--reload=0"]
    env = dict(os.environ)
    if is_avx2:  # the flag limits the device, and the variable the code around it
        command.append("--isa=avx2")
        env["GODEBUG"] = "cpu.avx512f=off"
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, env=env) as server:
        try:
            ready = re.search(r"http://([^/]+)/", server.stdout.readline())
            if not ready:
                raise SystemExit("serving_ranker.py: the server has not started")
            with grpc.insecure_channel(ready[1], [("grpc.enable_http_proxy", 0)]) as channel:
                yield Server(server.pid, ready[1], channel)
        finally:
            server.terminate()


def time_peer(run_network: Callable[[], Any]) -> float:
    began = time.process_time()
    for _ in range(REQUESTS):
        run_network()
    return (time.process_time() - began) / REQUESTS


def measure_rows(binary: Path, folder: Path, has_features: bool, rounds: int) -> list[list[str]]:
    data = shop.import_shop(binary, folder, has_features)
    run = train_ranker(binary, data)
    title = f"{shop.NUMBERS} numbers, {shop.CATEGORIES} categories" if has_features else "none"
    rows = []
    with (
        start_server(binary, run, data) as best,
        start_server(binary, run, data, has_avx2()) as avx2,
    ):
        for candidates in (200,) if has_features else (1000, 200):
            bodies = encode_requests(candidates, has_features)
            calls = encode_calls(bodies)
            peer = open_peer(run, data, candidates)
            laps = []
            for _ in range(1 + rounds):  # the first round warms all up
                network = time_peer(peer)
                ours = [best.time_http(bodies), best.time_grpc(calls), best.time_new_day(bodies)]
                ours += [avx2.time_http(bodies), avx2.time_grpc(calls)] if has_avx2() else []
                laps.append([1000 * network, *(seconds / network for seconds in ours)])
            cells = [f"{statistics.median(column):.2f}" for column in zip(*laps[1:], strict=True)]
            rows.append([title, f"{candidates:,}", *cells, "", ""][: len(TITLES)])
    return rows


def has_avx2() -> bool:
    return "AVX2" in page.list_instructions()


def main() -> None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--ringleader", default=page.ROOT / "bin/ringleader", type=Path)
    parser.add_argument("--rounds", type=int, default=5, choices=range(1, 20))
    parser.add_argument("--out", default=page.BENCHMARKS)
    parser.add_argument("--dry-run", action="store_true", help="only print the table")
    options = parser.parse_args()
    binary = options.ringleader.resolve()
    rows = []
    with tempfile.TemporaryDirectory() as folder:
        shop.write_shop(Path(folder))
        for has_features in False, True:
            rows += measure_rows(binary, Path(folder), has_features, options.rounds)
    table = page.format_table(TITLES, rows)
    print(table)
    if not options.dry_run:
        ours = page.read_version(binary)
        run = f"Measured on {datetime.date.today()}: {page.machine()}; "
        run += f"{', '.join(page.list_instructions())}; Ringleader {ours}, "
        run += f"ONNX Runtime {onnxruntime.__version__}. Medians of "
        run += f"{options.rounds} rounds of {REQUESTS} requests."
        page.write(options.out, "serving-ranker", f"{run}\n\n{table}")


if __name__ == "__main__":
    main()
