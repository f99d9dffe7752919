"""Compares the time that a running job loses through a fault on this machine: `ringleader bench
recovery`, and the loss of a replica with torchft (PyTorch).

  python recovery.py [--trials 20] [--faults kill,hang,partition,leader,join,drain]
                     [--peer-trials 5] [--json FILE]

Writes docs/internals/benchmarks.md. Both programs train about four million parameters on two workers with
one thread each. For torchft, one of two replicas is killed, and the time is measured until the other
replica has committed a step alone: with default settings and with shorter heartbeats. Needs torch and
torchft.
"""
import argparse, contextlib, datetime, itertools, json, os, pathlib, queue, random, signal, socket, statistics, subprocess, sys, threading, time

import page

HERE = pathlib.Path(__file__).resolve().parent
ROOT = HERE.parent.parent
FAULTS = "kill,hang,partition,leader,join,drain"
PATIENCE = 120  # seconds after which a trial of torchft has failed

# Settings of torchft: how long the lighthouse waits for a heartbeat and for other replicas to join
# a quorum, how often a replica sends a heartbeat, and the time limit of sums.
SETTINGS = {
    "torchft, default settings": None,
    "torchft, heartbeat 500 ms": dict(heartbeat_ms=500, join_ms=2000, tick_ms=10, beat_ms=50, timeout_s=5),
    "torchft, heartbeat 150 ms": dict(heartbeat_ms=150, join_ms=2000, tick_ms=10, beat_ms=20, timeout_s=5),
}


def arguments():
    p = argparse.ArgumentParser()
    p.add_argument("--ringleader", default=str(ROOT / "bin" / "ringleader"))
    p.add_argument("--trials", type=int, default=20, help="of the first fault; the others have a quarter of it")
    p.add_argument("--faults", default=FAULTS)
    p.add_argument("--peer-trials", type=int, default=5)
    p.add_argument("--json", help="where every single result is kept")
    p.add_argument("--render", action="store_true", help="measure nothing, take what --json has")
    p.add_argument("--out", default=str(ROOT / "docs/internals/benchmarks.md"))
    # run a torchft replica with these settings, as JSON
    p.add_argument("--replica", help=argparse.SUPPRESS)
    return p.parse_args()


def replica(settings):
    """Trains for ever. Prints the time, the number of participants and the result of each step."""
    import torch
    import torch.distributed as dist
    import torchft

    torch.set_num_threads(1)
    torch.manual_seed(0)
    model = torch.nn.Sequential(*[m for _ in range(4) for m in (torch.nn.Linear(1024, 1024), torch.nn.GELU())])
    inner = torch.optim.AdamW(model.parameters(), lr=1e-4)

    def load(state):
        model.load_state_dict(state["model"])
        inner.load_state_dict(state["optimizer"])

    store = dist.TCPStore("127.0.0.1", 0, is_master=True, wait_for_workers=False)
    more = {}
    if settings:
        more = dict(timeout=datetime.timedelta(seconds=settings["timeout_s"]), heartbeat_interval=datetime.timedelta(milliseconds=settings["beat_ms"]))
    manager = torchft.Manager(
        pg=torchft.ProcessGroupGloo(timeout=datetime.timedelta(seconds=settings["timeout_s"] if settings else 60)),
        min_replica_size=1, load_state_dict=load, state_dict=lambda: dict(model=model.state_dict(), optimizer=inner.state_dict()),
        replica_id=f"replica{os.getpid()}", store_addr="127.0.0.1", store_port=store.port, rank=0, world_size=1, **more)
    net, optimizer = torchft.DistributedDataParallel(manager, model), torchft.Optimizer(manager, inner)
    x, y = torch.randn(2, 384, 1024)
    committed = 0
    while True:
        optimizer.zero_grad()
        torch.nn.functional.mse_loss(net(x), y).backward()
        optimizer.step()
        before, committed = committed, manager.current_step()
        print(json.dumps([time.monotonic(), manager.num_participants(), committed > before]), flush=True)


class Replica:
    def __init__(self, lighthouse, settings):
        env = os.environ | {"TORCHFT_LIGHTHOUSE": lighthouse, "OMP_NUM_THREADS": "1", "CUDA_VISIBLE_DEVICES": "", "GLOO_SOCKET_IFNAME": "lo"}
        self.process = subprocess.Popen([sys.executable, __file__, "--replica", json.dumps(settings)], env=env, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True)
        self.steps = queue.Queue()
        threading.Thread(target=self.read, daemon=True).start()

    def read(self):
        for line in self.process.stdout:
            if line.startswith("["):
                self.steps.put(json.loads(line))
        self.steps.put(None)

    def committed(self, participants, after=0.0):
        """Waits for a step that this many replicas commit after a time. Returns its time, or None."""
        until = time.monotonic() + PATIENCE
        with contextlib.suppress(queue.Empty):
            while step := self.steps.get(timeout=max(0, until - time.monotonic())):
                when, count, good = step
                if good and count == participants and when > after:
                    return when
        return None

    def end(self):
        self.process.kill()
        self.process.wait()


def free_port():
    with socket.socket() as s:
        s.bind(("127.0.0.1", 0))
        return s.getsockname()[1]


def torchft_kills(settings, trials, random):
    """Returns the seconds of each trial, None if the survivor did not continue, and those of normal steps."""
    port = free_port()
    command = [str(pathlib.Path(sys.executable).parent / "torchft_lighthouse"), "--bind", f"127.0.0.1:{port}", "--min_replicas", "1"]
    if settings:
        command += ["--heartbeat_timeout_ms", str(settings["heartbeat_ms"]), "--join_timeout_ms", str(settings["join_ms"]), "--quorum_tick_ms", str(settings["tick_ms"])]
    took, steps = [], []
    with contextlib.ExitStack() as stack:
        lighthouse = subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        stack.callback(lambda: (lighthouse.kill(), lighthouse.wait()))
        start = lambda: Replica(f"http://127.0.0.1:{port}", settings)
        pair = [start(), start()]
        stack.callback(lambda: [r.end() for r in pair])
        for trial in range(trials):
            times = list(itertools.islice(iter(lambda: pair[1].committed(2), None), 6))
            if len(times) < 6:
                raise SystemExit("recovery.py: torchft's replicas do not train together")
            steps += [b - a for a, b in zip(times, times[1:])]
            # at a random time within the next step
            time.sleep(random.uniform(0.1, 0.7) * statistics.median(steps))
            struck = time.monotonic()
            pair[0].process.send_signal(signal.SIGKILL)
            pair[0].process.wait()
            alone = pair[1].committed(1, struck)
            took.append(alone and alone - struck)
            if alone is None:  # the survivor does not continue
                pair[1].end()
                pair[1] = start()
            pair = [pair[1], start()]
    return took, steps


def ours(o, fault, trials):
    done = subprocess.run([o.ringleader, "bench", "recovery", "--fault", fault, "--trials", str(trials), "--json", "-"], capture_output=True, text=True)
    if done.returncode != 0:
        raise SystemExit(f"recovery.py: ringleader bench recovery --fault {fault} ended with {done.returncode}:\n{done.stderr.strip()}")
    return json.loads(done.stdout)


def measure(o):
    found = dict(ours=[], peer={}, date=datetime.date.today().isoformat(), machine=page.machine(), load=os.getloadavg()[0])
    chance = random.Random(1)
    # The peer runs first, so that its failure costs none of Ringleader's trials.
    if subprocess.run([sys.executable, "-c", "import torchft"]).returncode != 0:
        raise SystemExit("recovery.py: cannot import torchft; want the packages of scripts/bench/requirements.txt")
    for name, settings in SETTINGS.items():
        took, steps = torchft_kills(settings, o.peer_trials, chance)
        found["peer"][name] = dict(took=took, step_s=statistics.median(steps))
    for i, fault in enumerate(o.faults.split(",")):
        found["ours"].append(ours(o, fault, o.trials if i == 0 else max(1, o.trials // 4)))
    return found


def seconds(x):
    return f"{x:.3f}".removeprefix("0")


def line(name, fault, step, times):
    good = [t for t in times if t is not None]
    figures = [statistics.median(good), max(good), statistics.median(good) - step] if good else []
    cells = [seconds(figure) for figure in figures] or ["-"] * 3
    if len(good) < len(times):
        cells[1] = f"not within {PATIENCE} s: {len(times) - len(good)}"
    return [name, fault, str(len(times)), seconds(step), *cells]


def table(found):
    rows = [line("Ringleader", r["fault"], r["step_s"], r["samples_s"]) for r in found["ours"]]
    rows += [line(name, "kill", p["step_s"], p["took"]) for name, p in found["peer"].items()]
    return page.format_table(["program", "fault", "trials", "step", "median", "max", "median beyond a step"], rows)


def main():
    o = arguments()
    if o.replica:
        return replica(json.loads(o.replica))
    found = json.loads(pathlib.Path(o.json).read_text()) if o.render else measure(o)
    if o.json and not o.render:
        pathlib.Path(o.json).write_text(json.dumps(found, indent=1))
    page.write(o.out, "recovery", f"Measured on {found['date']}: {found['machine']}; load before the first: {found['load']:.1f}. Seconds.\n\n{table(found)}")


if __name__ == "__main__":
    main()
