"""Counts the published step on the emulated GPU and in the plan of torch.compile, counts the
instructions of the compiled kernels, and writes worker/device/COUNTS.md.
See `make bench-counts`."""

import argparse
import json
import os
import re
import subprocess
import sysconfig
import tempfile
from pathlib import Path
from typing import Any

import page

ROOT = Path(__file__).resolve().parents[2]
BUILT = ROOT / "worker/device/cuda/kernels/built"
ATTENTION = "flash_forward", "flash_backward_q", "flash_backward_kv"


def run(*command: object, **variables: str) -> str:
    return subprocess.check_output(list(map(str, command)), text=True, env=os.environ | variables)


def table(*rows: list[str]) -> str:
    lines = ["| " + " | ".join(row) + " |" for row in rows]
    return "\n".join([lines[0], "|---" * len(rows[0]) + "|", *lines[1:]])


def count_ours(binary: str, emulation: str, items: int) -> Any:
    with tempfile.TemporaryDirectory() as folder:
        report = Path(folder, "counts.json")
        command = binary, "bench", "counts", "--items", items, "--json", report
        run(
            *command, LD_LIBRARY_PATH=emulation, RINGLEADER_EMULATION="kernels=skipped,memory=80000"
        )
        return json.loads(report.read_text())


def done_by_needed(report: Any, *operators: str) -> str:
    counts = [report["operators"][name] for name in operators]
    return (
        f"{sum(c['operations'] for c in counts) / sum(c['operations_needed'] for c in counts):.2f}"
    )


def step_tables(options: argparse.Namespace) -> str:
    steps = [["items", "program", "tokens", "launches", "GB moved", "MB a token", "peak GB"]]
    products = [
        ["items", "GFLOP of all products", "attention: done / needed", "loss: done / needed"]
    ]
    for items in 20_000, 300_000:
        ours = count_ours(options.ringleader, options.emulation, items)
        step = ours["step"]
        ours |= {"launches": step["launches"], "bytes": step["bytes_read"] + step["bytes_written"]}
        peer = json.loads(
            run(options.torch, ROOT / "scripts/peers/torch_plan.py", "--catalogue", items)
        )
        for name, c in ("Ringleader", ours), (f"`torch.compile` {peer['version']}", peer):
            moved = f"{c['bytes'] / 1e9:.1f}", f"{c['bytes'] / c['tokens'] / 1e6:.2f}"
            sizes = f"{items:,}", name, f"{c['tokens']:,}", str(c["launches"])
            steps.append([*sizes, *moved, f"{c['peak_bytes'] / 1e9:.2f}"])
        attention = done_by_needed(ours, "Narrow.Attention", "Narrow.AttentionBackward")
        loss = done_by_needed(ours, "DenseAllAction")
        products.append([f"{items:,}", f"{step['operations'] / 1e9:,.0f}", attention, loss])
    return table(*steps) + "\n\n" + table(*products)


def disassemble(image: str, kernel: str) -> str:
    """Returns the machine code of a kernel for sm_90, up to its last exit."""
    tool = next(Path(sysconfig.get_path("platlib")).glob("nvidia/*/bin/nvdisasm"))
    listing = run(tool, "--print-code", BUILT / f"{image}.sm_90.cubin")
    code = listing.split(f"\n.text.{kernel}:")[1].split("\n.text.")[0]
    return code[: code.rindex("EXIT")]


def count_instructions(code: str) -> int:
    return len(re.findall(r"/\*[0-9a-f]+\*/", code)) - code.count(" NOP")


def widest_loop(code: str) -> str:
    """Returns the loop with the most instructions of tensor cores: that of the widest heads."""
    jumps = re.finditer(r"BRA.*(\.L_\w+)", code)
    loops = [code[code.find(f"\n{jump[1]}:") : jump.end()] for jump in jumps]
    return max(loops, key=lambda loop: loop.count("HMMA"))


def instruction_table() -> str:
    rows = [["kernel", "instructions", "for", "each"]]
    loops = {f"`{name}`": widest_loop(disassemble("flash", name)) for name in ATTENTION}
    for name, loop in (loops | {"all three": "".join(loops.values())}).items():
        n, products = count_instructions(loop), loop.count("HMMA")
        rows.append(
            [f"{name}: a step of the loop", str(n), f"{products} HMMA", f"{n / products:.1f}"]
        )
    n = count_instructions(disassemble("narrow", "narrow_gelu"))
    return table(
        *rows, ["`narrow_gelu`, with slope and dropout", str(n), "8 elements", f"{n / 8:.1f}"]
    )


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--ringleader", required=True, help="a binary with kernels")
    parser.add_argument("--emulation", required=True, help="the folder of the emulated GPU")
    parser.add_argument("--torch", required=True, help="a Python with PyTorch")
    parts = {"instructions": instruction_table(), "step": step_tables(parser.parse_args())}
    for part, text in parts.items():
        print(text, end="\n\n")
        page.write(ROOT / "worker/device/COUNTS.md", part, text)


if __name__ == "__main__":
    main()
