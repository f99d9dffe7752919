"""Trains a script of this folder with torchrun and with ringleader run, each on two processes.

A script gets a folder and the name of a variant, and writes its weights there.
"""

from __future__ import annotations

import contextlib
import os
import socket
import subprocess
import sys
from pathlib import Path

import torch

SCRIPTS = Path(__file__).with_name("scripts")
ENVIRONMENT = os.environ | {
    "GLOO_SOCKET_IFNAME": "lo",
    "CUDA_VISIBLE_DEVICES": "",
    "OMP_NUM_THREADS": "1",
    "HF_HUB_OFFLINE": "1",
    "HF_HUB_DISABLE_TELEMETRY": "1",
}
TORCHRUN = "-m torch.distributed.run --standalone --local-addr 127.0.0.1 --nproc-per-node 2"


def execute(folder: Path, *command: object, code: int = 0) -> str:
    done = subprocess.run(
        list(map(str, command)),
        cwd=folder,
        env=ENVIRONMENT,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        timeout=1200,
        check=False,
    )
    assert done.returncode == code, done.stdout[-6000:]
    return done.stdout


def run_torchrun(script: str, folder: Path, variants: list[str]) -> None:
    """Gives each variant a folder with its name."""
    with contextlib.ExitStack() as block:
        free = [block.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in variants]
        ports = ",".join(str(server.getsockname()[1]) for server in free)
    launcher = sys.executable, *TORCHRUN.split(), SCRIPTS / "each_variant.py"
    execute(folder, *launcher, ports, script, *variants)


def call_ringleader(folder: Path, *arguments: object, code: int = 0) -> str:
    return execute(folder, os.environ["RINGLEADER_BINARY"], *arguments, code=code)


def run_job(script: str, folder: Path, variant: str, *flags: str, code: int = 0) -> str:
    folder.mkdir(exist_ok=True)
    usual = "--nproc", 2, "--workers", 1, "--lanes", 1, "--set", f"how.python={sys.executable}"
    file = SCRIPTS / f"{script}.py"
    return call_ringleader(folder, "run", *usual, *flags, file, folder, variant, code=code)


def measure_distance(job: Path, judge: Path) -> float:
    """Returns the distance of the results, as a share of the way that the judge has trained."""
    (own_first, own), (first, last) = (torch.load(f / "weights.pt") for f in (job, judge))
    assert torch.equal(own_first, first)
    share = float((own - last).norm() / (last - first).norm())
    print(f" {judge.name}: {share:.1e} of the way from torchrun")
    return share
