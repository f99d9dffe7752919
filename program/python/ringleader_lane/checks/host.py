"""Measures the arithmetic of the host's CPU, on which a program prepares its data.

Jobs and checkpoints keep the hashes, so an operation with a different input needs a new name.
"""

from __future__ import annotations

import contextlib
import hashlib
import json
import os
import sys
from collections.abc import Callable
from typing import TYPE_CHECKING

import numpy

if TYPE_CHECKING:
    from numpy.typing import ArrayLike, NDArray

    Operations = dict[str, Callable[[], ArrayLike]]

SIDE = 64  # of the input matrix
MAX_NAME = 80  # characters of a CPU's name


def probe_host(device: str) -> str:
    """Returns the JSON that package hostprobe compares. It draws from no shared generator."""
    counts = numpy.arange(SIDE * SIDE) * 611_953 % 1_000_003 + 1
    values = (counts.reshape(SIDE, SIDE) / 2**20).astype(numpy.float32)  # exact on any CPU
    operations = list_numpy_operations(values)
    libraries = f"NumPy {numpy.__version__}"
    native_jit = ""
    if torch := sys.modules.get("torch"):
        operations |= list_torch_operations(values)
        libraries += f" and PyTorch {torch.__version__}"
        if device == "cuda":
            native_jit = "1" if os.environ.get("TORCH_DISABLE_NATIVE_JIT") == "1" else "not 1"
    hashes = {}
    for name, operation in operations.items():
        with contextlib.suppress(Exception):  # a build may lack an operation
            hashes[name] = hashlib.sha256(numpy.asarray(operation()).tobytes()).hexdigest()[:8]
    probe = {"cpu": name_cpu(), "libraries": libraries, "hashes": hashes, "native_jit": native_jit}
    return json.dumps(probe, separators=(",", ":"))


def list_numpy_operations(x: NDArray[numpy.float32]) -> Operations:
    return {
        "numpy.log": lambda: numpy.log(x),
        "numpy.log1p": lambda: numpy.log1p(x.astype(numpy.float64)),
        "numpy.exp": lambda: numpy.exp(x),
        "numpy.power": lambda: numpy.power(x, x.T.copy()),
        "numpy.tanh": lambda: numpy.tanh(x),
        "numpy.argsort": lambda: numpy.argsort((x.ravel() * 50).astype(numpy.int64)),  # has ties
        "numpy.matmul": lambda: numpy.vstack([x @ x, x @ x[0]]),
    }


def list_torch_operations(values: NDArray[numpy.float32]) -> Operations:
    import torch

    def load() -> torch.Tensor:
        """Copies the values, because MKL's results may depend on their alignment."""
        return torch.from_numpy(values).clone()

    return {
        "torch.randn": lambda: load().normal_(generator=torch.Generator("cpu").manual_seed(1)),
        "torch.erfinv": lambda: load().erfinv(),
        "torch.log": lambda: load().log(),
        "torch.exp": lambda: load().exp(),
        "torch.sqrt": lambda: load().sqrt(),
        "torch.softmax": lambda: load().softmax(1),
        "torch.matmul": lambda: load()[:7] @ load()[:, :9],
    }


def name_cpu() -> str:
    with contextlib.suppress(OSError), open("/proc/cpuinfo", errors="replace") as lines:
        for line in lines:
            key, _, value = line.partition(":")
            if key.strip() == "model name":
                return value.strip()[:MAX_NAME]
    return os.uname().machine
