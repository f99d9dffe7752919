"""Measures what data cost before the first step, by the size of the log.

  python data.py [--actions 1000000,5000000,25000000] [--workers 8] [--json FILE]

Prints a table. The largest size takes some minutes and 3 GB of memory.
"""
import argparse, json, pathlib, subprocess, tempfile

import page

ROOT = pathlib.Path(__file__).resolve().parent.parent.parent


def arguments():
    p = argparse.ArgumentParser()
    p.add_argument("--ringleader", default=str(ROOT / "bin" / "ringleader"))
    p.add_argument("--actions", default="1000000,5000000,25000000")
    p.add_argument("--workers", type=int, default=8)
    p.add_argument("--json", help="where the results are kept")
    p.add_argument("--render", action="store_true", help="measure nothing, take what --json has")
    return p.parse_args()


def measure(o):
    """Imports a log of each size, and opens the share of one worker in a process of its own."""
    def bench(*command):
        return json.loads(subprocess.run([o.ringleader, "bench", *command, "--json", "-"], check=True, stdout=subprocess.PIPE, text=True).stdout)

    sizes = []
    for actions in o.actions.split(","):
        with tempfile.TemporaryDirectory() as folder:
            data = folder + "/data"
            print("measuring", actions, "actions", flush=True)
            sizes.append({"import": bench("import", "--actions", actions, "--out", data),
                          "worker": bench("share", "--data", data, "--workers", str(o.workers))})
    return sizes


def main():
    o = arguments()
    if o.render:
        rows = json.loads(pathlib.Path(o.json).read_text())
    else:
        rows = measure(o)
        if o.json:
            pathlib.Path(o.json).write_text(json.dumps(rows, indent=2) + "\n")
    mib = lambda n: n / 2**20
    table = []
    for row in rows:
        i, w = row["import"], row["worker"]
        table.append(f"| {i['actions'] / 1e6:g} M | {i['cpu_seconds']:.1f} | {1e6 * i['cpu_seconds'] / i['actions']:.1f} | {i['peak_mib']:.0f} "
                     f"| {w['cpu_seconds']:.2f} | {w['peak_mib']:.0f} | {mib(w['fetched_bytes']):.1f} of {mib(w['bytes']):.1f} | {mib(w['cache_bytes']):.1f} |")
    print(f"""The logs are synthetic, with 20 actions per user on average and 20,000 items without descriptions. The measured worker is one of {rows[0]['worker']['workers']} that share a
job equally. It opens its data, and samples the first batch of each shard. {page.machine()}.

| actions | import: CPU s | per million actions | peak MiB | worker: CPU s | peak MiB | MiB read from the store | MiB of cache |
|---|---|---|---|---|---|---|---|
{chr(10).join(table)}
""")


if __name__ == "__main__":
    main()
