"""Tries to read the secrets of its worker, and does what ordinary programs do."""

import json
import multiprocessing
import os
import tempfile
from pathlib import Path
from typing import Any

import numpy as np


def try_reading(path: str) -> str:
    try:
        with open(path, "rb"):
            return "read"
    except PermissionError:
        return "refused"


def dataset(config: dict[str, Any]) -> list[np.float32]:
    shared = Path(config["shared"])
    supervisor = Path(f"/proc/{os.getppid()}/status").read_text()
    if f"\nPPid:\t{config['worker']}\n" in supervisor:  # and not the command that submits
        outcomes = {name: try_reading(path) for name, path in config["secrets"].items()}
        (shared / "report").write_text(json.dumps(outcomes))
        assert not [
            name
            for name in os.environ.keys() - {"RINGLEADER_JOB_ID"}
            if name.startswith(("AWS_", "RINGLEADER_"))
        ]
        for folder in Path.home(), "/dev/shm", None:
            with tempfile.TemporaryDirectory(dir=folder) as made:
                Path(made, "file").write_text("text")
        with multiprocessing.Manager() as manager:  # listens on a unix socket
            assert manager.list([1])[0] == 1
    with multiprocessing.get_context("spawn").Pool(1) as pool:
        return pool.map(np.float32, range(int((shared / "data").read_text())))


def init(config: dict[str, Any]) -> dict[str, np.ndarray]:
    return {"weight": np.ones(1, np.float32)}


def gradient(params: dict[str, np.ndarray], batch: np.ndarray) -> tuple[Any, dict[str, Any]]:
    return (params["weight"] * batch).sum(), {"weight": batch.sum(keepdims=True)}
