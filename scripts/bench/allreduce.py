"""Compares the speed of sums over processes on this machine: `ringleader bench allreduce` and Gloo
(PyTorch), from a gradient in float32 to its sum. The programs run in turn.

  python allreduce.py [--workers 2,3,4] [--mib 1,16,64]
                      [--codec exact32,exact24,exact64,exact16,float32]
                      [--laps 3] [--rounds 7] [--json FILE]
                      [--place "one machine,between machines,slow links"]

Sums between machines run in network namespaces that are joined by veth links, so that no memory is
shared. They need root, and are left out without it. Slow links are the same, limited to 1 Gbit/s.

Writes docs/internals/benchmarks.md. Times are those of the slowest process of a round, CPU seconds those of
all processes. Needs torch, and gcc to run Gloo with cubic congestion control.
"""
import argparse, collections, datetime, json, os, pathlib, resource, signal, statistics, subprocess, sys, tempfile, time

import machines, page

HERE = pathlib.Path(__file__).resolve().parent
ROOT = HERE.parent.parent
LINKS = {"between machines": 0, "slow links": 1000}  # Mbit/s


def arguments():
    numbers = lambda text: [int(x) for x in text.split(",")]
    p = argparse.ArgumentParser()
    p.add_argument("--ringleader", default=str(ROOT / "bin" / "ringleader"))
    p.add_argument("--workers", type=numbers, default=[2, 3, 4])
    p.add_argument("--mib", type=numbers, default=[1, 16, 64])
    p.add_argument("--codec", default="exact32,exact24,exact64,exact16,float32")
    p.add_argument("--place", type=lambda text: text.split(","), default=["one machine", *LINKS], help="tables to measure")
    p.add_argument("--laps", type=int, default=3)
    p.add_argument("--rounds", type=int, default=7, help="sums that are timed in each lap")
    p.add_argument("--json", help="where every single result is kept")
    p.add_argument("--render", action="store_true", help="measure nothing, take what --json has")
    p.add_argument("--out", default=str(ROOT / "docs/internals/benchmarks.md"))
    # run the Gloo side, or one member of it, and print its results as JSON
    p.add_argument("--gloo", action="store_true", help=argparse.SUPPRESS)
    p.add_argument("--gloo-flows", type=int, default=1, help=argparse.SUPPRESS)
    p.add_argument("--gloo-rank", type=int, help=argparse.SUPPRESS)
    p.add_argument("--gloo-folder", help=argparse.SUPPRESS)
    p.add_argument("--namespaces", type=lambda text: text.split(","), default=[], help=argparse.SUPPRESS)
    return p.parse_args()


def gloo(o):
    """Starts a process for each member, and waits for all."""
    with tempfile.TemporaryDirectory() as folder:
        members = []
        for rank in range(o.workers[0]):
            prefix = ["ip", "netns", "exec", o.namespaces[rank]] if o.namespaces else []
            members.append(subprocess.Popen(prefix + [sys.executable, *sys.argv, "--gloo-rank", str(rank), "--gloo-folder", folder]))
        if any([m.wait() for m in members]):
            raise SystemExit("allreduce.py: a member of Gloo's ring failed")


def gloo_member(rank, o, folder):
    import torch
    import torch.distributed as dist

    os.environ["GLOO_SOCKET_IFNAME"] = ",".join(["port" if o.namespaces else "lo"] * o.gloo_flows)
    torch.set_num_threads(1)
    size = o.workers[0]
    dist.init_process_group("gloo", init_method=f"file://{folder}/rendezvous", rank=rank, world_size=size)
    rows = []
    for mib in o.mib:
        start = torch.arange(mib << 18, dtype=torch.float32).remainder_(1009).sub_(504)
        wanted, rounds = start * size, []
        for _ in range(o.rounds + 1):
            x = start.clone()
            dist.barrier()
            before, began = cpu_seconds(), time.perf_counter()
            # Gloo has a connection for each name above, and gives them to its sums in turn.
            for part in [dist.all_reduce(c, async_op=True) for c in x.chunk(o.gloo_flows)]:
                part.wait()
            took = torch.tensor([time.perf_counter() - began]), torch.tensor([cpu_seconds() - before])
            dist.barrier()  # the check would take a processor from members that are still summing
            assert torch.equal(x, wanted), "Gloo's sum is wrong"
            dist.all_reduce(took[0], op=dist.ReduceOp.MAX)
            dist.all_reduce(took[1])
            rounds.append((took[0].item(), took[1].item()))
        wall, cpu = zip(*rounds[1:])
        rows.append(dict(workers=size, mib=mib, codec="float32", path="tcp", rounds=o.rounds, median_s=statistics.median(wall), min_s=min(wall),
                         max_s=max(wall), cpu_s=statistics.median(cpu), torch=torch.__version__.partition("+")[0]))
    if rank == 0:
        print(json.dumps(dict(rows=rows)), flush=True)
    dist.destroy_process_group()


def cpu_seconds():
    u = resource.getrusage(resource.RUSAGE_SELF)
    return u.ru_utime + u.ru_stime


def run(command, env):
    done = subprocess.run(command, env=env, capture_output=True, text=True)
    if done.returncode != 0:
        raise SystemExit(f"allreduce.py: {' '.join(command)} ended with {done.returncode}:\n{done.stderr.strip()}")
    return json.loads(done.stdout[done.stdout.index("{") :])["rows"]


def measure(o, where, shim, spaces, found):
    """Adds a result for each lap to found, by (where, workers, MiB) and program."""
    mib = o.mib if not LINKS.get(where) else [statistics.median_low(o.mib)]  # there the size hardly matters
    sizes = ["--mib", ",".join(map(str, mib)), "--rounds", str(o.rounds)]
    rings = [statistics.median_low(o.workers)] if spaces else o.workers  # between.py measures two machines
    for _ in range(o.laps):
        for n in rings:
            apart = ["--namespaces", ",".join(spaces[:n])] if spaces else []
            peer = [sys.executable, __file__, "--gloo", "--workers", str(n)] + sizes + apart
            ours = [o.ringleader, "bench", "allreduce", "--workers", str(n), "--json", "-"] + sizes + apart
            if spaces:
                codecs = ["--codec", "exact32,exact24,exact64,exact16"]
                programs = [("Ringleader, {codec}, encrypted", ours + codecs + ["--path", "tcp"], {}),
                            ("Ringleader, {codec}, in clear", ours + codecs + ["--path", "plain"], {})]
            else:
                programs = [("Gloo, cubic", peer, {"LD_PRELOAD": shim}),
                            ("Ringleader, {codec}", ours + ["--codec", o.codec, "--path", "memory"], {})]
            for label, command, env in [("Gloo", peer, {}), *programs]:
                for row in run(command, os.environ | env):
                    found[where, n, row["mib"]][label.format(**row)].append(row)


def table(found, where):
    """Returns a table of the rings in one place, with the speed of each program relative to Gloo: by
    time, and in parentheses by the CPU time of all processes."""
    rings = {key[1:]: programs for key, programs in sorted(found.items()) if key[0] == where}
    names = [name for name in next(iter(rings.values())) if name != "Gloo"]
    lines = ["| workers | MiB | Gloo | " + " | ".join(name.removeprefix("Ringleader, ") for name in names) + " |", "|---" * (3 + len(names)) + "|"]
    long_sums = collections.defaultdict(list)
    for (n, mib), programs in rings.items():
        wall, cpu = ({name: max(statistics.median(r[key] for r in rows), 1e-9) for name, rows in programs.items()} for key in ("median_s", "cpu_s"))
        ratios = [f"{wall['Gloo'] / wall[name]:.2f} ({cpu['Gloo'] / cpu[name]:.2f})" for name in names]
        lines.append(f"| {n} | {mib} | {wall['Gloo']:.4f} s | " + " | ".join(ratios) + " |")
        for name in names if mib >= 16 else []:
            long_sums[name].append(wall["Gloo"] / wall[name])
    if len({n for n, _ in rings}) > 1 and long_sums:
        lines.append("| **geometric mean** | 16 and more | | " + " | ".join(f"**{statistics.geometric_mean(long_sums[name]):.2f}**" for name in names) + " |")
    return "\n".join(lines)


def main():
    o = arguments()
    if o.gloo_folder:
        return gloo_member(o.gloo_rank, o, o.gloo_folder)
    if o.gloo:
        return gloo(o)
    found = collections.defaultdict(lambda: collections.defaultdict(list))
    if o.render:
        for row in json.loads(pathlib.Path(o.json).read_text()):
            found[row.pop("where"), row["workers"], row["mib"]][row.pop("program")].append(row)
    else:
        signal.signal(signal.SIGTERM, signal.default_int_handler)  # so that the namespaces are removed
        load = os.getloadavg()[0]
        with tempfile.TemporaryDirectory() as folder:
            shim = os.path.join(folder, "cubic.so")
            subprocess.run(["gcc", "-O2", "-shared", "-fPIC", "-o", shim, str(HERE / "cubic.c"), "-ldl"], check=True)
            for where in o.place:
                if where == "one machine":
                    measure(o, where, shim, [], found)
                elif machines.are_possible():
                    with machines.make(max(o.workers), machines.Limits(LINKS[where])) as spaces:
                        measure(o, where, shim, spaces, found)
        print(f"load of the machine before the first: {load:.2f}")
    if o.json and not o.render:
        pathlib.Path(o.json).write_text(json.dumps([dict(where=key[0], program=name, **row) for key, programs in found.items() for name, rows in programs.items() for row in rows], indent=1))
    for where in sorted({key[0] for key in found}):
        laps = max(len(rows) for key, programs in found.items() if key[0] == where for rows in programs.values())
        version = next(programs["Gloo"][0]["torch"] for key, programs in found.items() if key[0] == where)
        page.write(o.out, where, f"Measured on {datetime.date.today()}: {page.machine()}; PyTorch {version}. Medians of {laps} interleaved laps of {o.rounds} sums.\n\n{table(found, where)}")


if __name__ == "__main__":
    main()
