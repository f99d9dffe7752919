#!/usr/bin/env python3
"""Repeats the published figures on one GPU, each beside its peer.

    python3 scripts/bench/gpu.py [--only PART,...] [--out DIRECTORY]

Run it in the unpacked archive of `make gpu-check`, with a Python that has PyTorch for CUDA,
Lightning, transformers and accelerate. Nothing else may use the GPU or the processors meanwhile.
All parts together are sized for a GPU with 140 GB and a host with 128 GB.

DIRECTORY gets results.md, results.json and logs.txt, which are updated after each measurement.
A measurement that fails does not stop the others, and makes the exit status 1.
"""

import argparse
import os
import signal
import sys
import tempfile
from pathlib import Path

import page
from ongpu import builtin, trainings
from ongpu.bench import Bench
from ongpu.monitor import Monitor
from ongpu.results import Results
from ongpu.waiting import time_in_turns

PARTS = [
    *("step", "job", "items", "workers", "ranker", "placements", "commands"),
    *("gpt", "resnet", "billion", "lightning", "huggingface", "faults", "start"),
]


def parse_parts(text: str) -> list[str]:
    for part in text.split(","):
        if part not in PARTS:
            raise argparse.ArgumentTypeError(f"{part!r}: allowed: {', '.join(PARTS)}")
    return text.split(",")


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    add = parser.add_argument
    add("--only", type=parse_parts, default=PARTS, help=f"some of {','.join(PARTS)}")
    add("--skip", type=parse_parts, default=[], help="parts to leave out")
    add("--out", type=Path, default=Path("gpu-figures"))
    add("--ringleader", type=Path, default=page.ROOT / "ringleader", help="a build for CUDA")
    add("--data", type=Path, default=page.ROOT / "data", help="the imported purchases")
    add("--device", choices=("cuda", "cpu"), default="cuda", help="cpu tests this script")
    add("--gpu", type=int, default=0, help="the GPU's number in nvidia-smi")
    add("--small", action="store_true", help="tiny sizes, to test this script")
    add("--no-peers", action="store_true", help="leave out what PyTorch trains alone")
    add("--limit", type=float, default=60, help="seconds for one measurement (default: 60)")
    add("--loading", type=float, default=240, help="seconds to load and compile (default: 240)")
    return parser.parse_args()


def main() -> None:
    options = parse_options()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # ends the trainings
    os.environ.update(
        # Ringleader looks for PyTorch and cuBLASLt with the first python3 on the path.
        PATH=f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}",
        CUDA_DEVICE_ORDER="PCI_BUS_ID",
        CUDA_VISIBLE_DEVICES=str(options.gpu) if options.device == "cuda" else "",
        HF_HUB_OFFLINE="1",
    )
    binary = options.ringleader.resolve()
    monitor = Monitor(options.gpu if options.device == "cuda" else None)
    results = Results(options.out, binary, monitor, is_small=options.small)
    with tempfile.TemporaryDirectory() as work:
        bench = Bench(
            parts=set(options.only) - set(options.skip),
            binary=binary,
            data=options.data.resolve(),
            work=Path(work),
            device=options.device,
            is_small=options.small,
            has_peers=not options.no_peers,
            limit=options.limit,
            monitor=monitor,
            results=results,
        )
        try:
            builtin.measure_parts(bench)
            entries = [*builtin.list_peers(bench), *trainings.list_entries(bench)]
            time_in_turns(bench, entries, options.loading)
            trainings.measure_starts(bench)
        finally:
            bench.end_processes()
    print(f"\n{results.format_report()}")
    sys.exit(1 if results.failures else 0)


if __name__ == "__main__":
    main()
