"""Times sums and whole steps between machines with limited cards and flows, relative to Gloo and
DistributedDataParallel. Writes three tables of docs/internals/benchmarks.md. Needs root and torch.

    python wire.py [--ringleader BINARY] [--before BINARY] [--only sums,steps,pinnerformer]
"""

import argparse
import contextlib
import datetime
import importlib.metadata
import itertools
import json
import os
import signal
import statistics
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import machines
import page
from machines import Limits

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[1]
SLEEPING = HERE / "race" / "sleeping.py"
MIB, ROUNDS, STEPS, WARM_STEPS = 32, 5, 12, 4

GLOO_FLOWS = (1, 8)  # its default, and as many connections as Ringleader opens

# the machines, the workers of each, and the limits; between.py has further cases
SUMS = [
    (3, 1, Limits(500, 100)),
    (2, 1, Limits(500, 100, 10)),
    (3, 1, Limits(500, 100, 10)),
    (2, 1, Limits(2500, 500)),
]
# the limits, the seconds of a backward pass, the job's shards, and whether the first layer is last
PROGRAMS = [
    (Limits(2500, 500), 0.15, 2, False),
    (Limits(2500, 500), 0.15, 8, False),
    (Limits(200), 1.0, 2, True),
    (Limits(200), 1.0, 8, True),
]

Binaries = dict[str, str]  # by the title of a column


def inside(namespace: str, *command: object) -> list[str]:
    """Returns a command that runs on a machine, which has the namespace's name."""
    rename = ["unshare", "--uts", "sh", "-c", 'hostname "$0" && exec "$@"', namespace]
    return ["ip", "netns", "exec", namespace, *rename, *map(str, command)]


def format_table(titles: list[str], rows: list[list[str]]) -> str:
    return "\n".join(
        "| " + " | ".join(row) + " |" for row in [titles, ["---"] * len(titles), *rows]
    )


def time_sum(command: list[str], places: list[str]) -> tuple[float, float]:
    """Returns the seconds of a sum, and the gradients that leave a machine for it."""
    sizes = [f"--workers={len(places)}", f"--mib={MIB}", f"--rounds={ROUNDS}"]
    before = machines.count_sent(places[0])
    text = subprocess.check_output([*command, *sizes, "--namespaces", ",".join(places)], text=True)
    sent = machines.count_sent(places[0]) - before
    sums = ROUNDS + (1 if "--gloo" in command else 2)  # our step to warm up takes two passes
    return json.loads(text[text.index("{") :])["rows"][0]["median_s"], sent / sums / 2**20 / MIB


def list_gloo_flows(limits: Limits) -> tuple[int, ...]:
    """One connection cannot be the better setting where each flow has a fifth of the card."""
    return GLOO_FLOWS[1:] if limits.flow else GLOO_FLOWS


def measure_sum(
    command: list[str], laps: int, count: int, each: int, limits: Limits
) -> tuple[float, float]:
    """Returns the medians of time_sum. Where the link sets the pace, all laps are alike."""
    with machines.make(count, limits) as names:
        results = [
            time_sum(command, sorted(names * each)) for _ in range(1 if limits.card else laps)
        ]
    seconds, sent = map(statistics.median, zip(*results, strict=True))
    return seconds, sent


def measure_sums(binaries: Binaries, laps: int) -> str:
    ours = ["bench", "allreduce", "--json=-", "--codec=exact32"]
    peer = [sys.executable, str(HERE / "allreduce.py"), "--gloo"]
    rows = []
    for setup in SUMS:
        count, each, limits = setup
        (gloo, gloo_sent), flows = min(
            (measure_sum([*peer, f"--gloo-flows={n}"], laps, *setup), n)
            for n in list_gloo_flows(limits)
        )
        results = [measure_sum([binary, *ours], laps, *setup) for binary in binaries.values()]
        megabits = MIB * 2**20 * 8e-6 * 2 * (count - 1) / count
        used = f"{100 * megabits / results[-1][0] / limits.card:.0f} %" if limits.card else ""
        cells = [f"{gloo / seconds:.2f} ({sent:.2f})" for seconds, sent in results]
        theirs = [f"{gloo:.3f} s ({gloo_sent:.2f})", str(flows)]
        rows.append([f"{count} x {each}", limits.describe(), *theirs, *cells, used])
    titles = ["machines x workers", "Mbit/s", "Gloo", "its connections"]
    return format_table([*titles, *binaries, "of the NIC"], rows)


@contextlib.contextmanager
def run_cluster(binary: str, places: list[str], folder: Path) -> Iterator[Callable[..., str]]:
    """Starts a coordinator, and a worker in each place. Yields a function that runs a command."""
    address, token = f"{machines.find_address(0)}:7600", folder / "token"
    token.touch(0o600)
    token.write_bytes(subprocess.check_output([binary, "token", "new"]))
    env = os.environ | {"RINGLEADER_TOKEN_FILE": str(token), "RINGLEADER_COORDINATORS": address}
    daemons = [
        inside(places[0], binary, "coordinator", f"--data-dir={folder}/c", f"--bind={address}")
    ]
    programs = ["--lanes=1", "--allow-programs", "--program-user=root", "--sandbox=off"]
    daemons += [
        inside(p, binary, "worker", f"--dir={folder}/w{i}", *programs) for i, p in enumerate(places)
    ]

    def run(*arguments: object) -> str:
        command = inside(places[0], binary, *arguments)
        done = subprocess.run(command, env=env, capture_output=True, text=True, check=False)
        if done.returncode:
            raise SystemExit(f"wire.py: {arguments}:\n{done.stderr}")
        return done.stdout

    with contextlib.ExitStack() as stack:
        for daemon in daemons:
            process = stack.enter_context(
                subprocess.Popen(daemon, env=env, stderr=subprocess.DEVNULL)
            )
            stack.callback(process.kill)
        yield run


def train(binary: str, places: list[str], what: dict[str, Any]) -> tuple[dict[str, Any], str]:
    """Trains a job with a worker in each place. Returns `job show`, and the state digest."""
    with tempfile.TemporaryDirectory() as name:
        file = Path(name, "job.yaml")
        how = {
            "store": f"{name}/store",
            "workers": {"min": len(places)},
            "deadlines": {"hang": "1m"},
        }
        python = {"python": sys.executable} if "program" in what else {}
        file.write_text(json.dumps({"what": what, "how": how | python}))
        with run_cluster(binary, places, Path(name)) as run:
            run("job", "submit", file, "--key=wire", "--wait", "--timeout=10m")
            return json.loads(run("job", "show", "wire", "--json")), run(
                "checkpoint", "digest", how["store"]
            )


def read_step_seconds(folder: Path) -> float:
    """Returns the median time from the first forward pass of a step to that of the next one."""
    seconds = []
    for file in folder.iterdir():
        began = dict(reversed([line.split() for line in file.read_text().splitlines()]))
        times = [float(began[str(step)]) for step in range(WARM_STEPS, STEPS) if str(step) in began]
        seconds += [b - a for a, b in itertools.pairwise(times)]
    return statistics.median(seconds)


def time_step(  # noqa: PLR0913
    binary: str | None,
    places: list[str],
    shards: int,
    config: dict[str, Any],
    flows: int = 1,
    *,
    reduction: str = "exact32",
) -> tuple[float, str]:
    """Returns the seconds of a step and the digest. Without a binary, PyTorch trains."""
    with tempfile.TemporaryDirectory() as name:
        times, digest = Path(name, "times"), ""
        times.mkdir()
        config = config | {"times": str(times)}
        if binary:
            program = {"file": str(SLEEPING), "config": config}
            sizes = {
                "reduction": reduction,
                "steps": STEPS,
                "shards": shards,
                "examples_per_shard": 8 * len(places) // shards,
            }
            _, digest = train(
                binary, places, {"program": program, "optimizer": {"lr": 0.00001}} | sizes
            )
        else:
            command = [
                "env",
                f"GLOO_SOCKET_IFNAME={','.join([machines.CARD] * flows)}",
                sys.executable,
                SLEEPING,
                json.dumps(config),
            ]
            ranks = [
                subprocess.Popen(
                    inside(p, *command, i, len(places), STEPS), stdout=subprocess.DEVNULL
                )
                for i, p in enumerate(places)
            ]
            if [rank.wait() for rank in ranks] != [0] * len(ranks):
                raise SystemExit("wire.py: DistributedDataParallel has failed")
        return read_step_seconds(times), digest


def measure_steps(binaries: Binaries, _: int) -> str:
    rows = []
    for limits, backward, shards, first_is_last in PROGRAMS:
        config = {"backward": backward, "first_is_last": first_is_last}
        with machines.make(2, limits) as names:
            ddp, flows = min(
                (time_step(None, names, shards, config, n)[0], n) for n in list_gloo_flows(limits)
            )
            ours = [time_step(b, names, shards, config)[0] for b in binaries.values()]
            newest = [*binaries.values()][-1]
            ours.append(time_step(newest, names, shards, config, reduction="exact24")[0])
        model = f"{backward} s" + (", first layer declared last" if first_is_last else "")
        rows.append(
            [
                limits.describe(),
                model,
                str(shards),
                f"{ddp:.3f} s",
                str(flows),
                *(f"{ddp / s:.2f}" for s in ours),
            ]
        )
    titles = ["Mbit/s", "backward pass", "shards", "DDP", "its connections"]
    return format_table([*titles, *binaries, "with `exact24`"], rows)


def measure_pinnerformer(binaries: Binaries, _: int) -> str:
    log, steps, rows = ROOT / "examples/data/complete-journey/purchases.parquet", 30, []
    with tempfile.TemporaryDirectory() as folder, machines.make(2, Limits(200)) as names:
        columns = [
            "--user=household_id",
            "--item=product_id",
            "--time=unix_s",
            "--where=household_id <= 200",
        ]
        importer = [
            next(iter(binaries.values())),
            "data",
            "import",
            str(log),
            f"--out={folder}/data",
        ]
        subprocess.run([*importer, *columns], check=True, capture_output=True)
        model = {"preset": "tiny", "width": 256, "dim": 256, "ffn": 1024, "window": 32}
        what = {
            "data": f"{folder}/data",
            "steps": steps,
            "shards": 4,
            "users_per_shard": 4,
            "reduction": "exact32",
            "model": model,
        }
        for title, binary in binaries.items():
            before = machines.count_sent(names[0])
            job, digest = train(binary, sorted(names * 2), what)
            sent = (machines.count_sent(names[0]) - before) / steps / 1e6
            began, ended = map(
                datetime.datetime.fromisoformat, (job["generations"][0]["created"], job["ended"])
            )
            rows.append(
                [
                    title,
                    f"{(ended - began).total_seconds() / steps:.3f}",
                    f"{sent:.1f}",
                    digest.strip(),
                ]
            )
    return format_table(["", "s a step", "MB that leave a machine in a step", "state digest"], rows)


def main() -> None:
    parts = {"sums": measure_sums, "steps": measure_steps, "pinnerformer": measure_pinnerformer}
    parser = argparse.ArgumentParser()
    parser.add_argument("--ringleader", default=ROOT / "bin/ringleader", type=Path)
    parser.add_argument("--before", type=Path, help="an earlier binary, which gets a column too")
    parser.add_argument("--only", default=",".join(parts))
    parser.add_argument("--laps", type=int, default=3)
    parser.add_argument("--out", default=ROOT / "docs/internals/benchmarks.md")
    options = parser.parse_args()
    if not machines.are_possible():
        raise SystemExit("wire.py: network namespaces need root and iproute2")
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that the namespaces are removed
    binaries = {}
    for binary in filter(None, [options.before, options.ringleader]):
        version = subprocess.check_output([binary, "version"], text=True).split()[1]
        binaries[f"Ringleader {version.partition('+')[0]}"] = str(binary.resolve())
    for part in options.only.split(","):
        table = parts[part](binaries, options.laps)
        print(table, flush=True)
        torch = importlib.metadata.version("torch")
        method = f"Measured on {datetime.date.today()}: {page.machine()}; PyTorch {torch}."
        page.write(options.out, f"wire {part}", f"{method}\n\n{table}")


if __name__ == "__main__":
    main()
