"""Measures the arithmetic of the host's CPU and C library, with which a program prepares its data.

Jobs and checkpoints keep the hashes, so an operation with a different input needs a new name.
"""

from __future__ import annotations

import contextlib
import functools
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

# NumPy leaves most of these functions to the C library, unless it uses AVX-512.
FUNCTIONS_BY_DOMAIN = {
    "positive": "log log2 log10 log1p",
    "real": "exp exp2 expm1 cbrt sin cos tan sinh cosh tanh arctan arcsinh",
    "within one": "arcsin arccos arctanh",
    "above one": "arccosh",
    "pairs": "power arctan2 hypot logaddexp",
}


def probe_host(device: str) -> str:
    """Returns the JSON that package hostprobe compares. It draws from no shared generator."""
    counts = numpy.arange(SIDE * SIDE) * 611_953 % 1_000_003 + 1
    values = (counts.reshape(SIDE, SIDE) / 2**20).astype(numpy.float32)  # exact on any CPU
    operations = list_numpy_operations(values) | list_elementary_operations(values)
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
    probe["libc"] = name_libc()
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


def list_elementary_operations(values: NDArray[numpy.float32]) -> Operations:
    """Covers both precisions. Its inputs come from operations that every host rounds alike."""
    operations: Operations = {}
    for dtype in ("float32", "float64"):
        fractions = values.astype(dtype).ravel()
        signed = 2 * fractions - 1
        scales = numpy.resize(numpy.array([0.125, 1, 2, 4, 8], dtype), fractions.size)
        positive = fractions * scales * scales
        arguments = {
            "positive": [positive],
            "real": [signed * scales],
            "within one": [signed],
            "above one": [positive + 1],
            "pairs": [positive, 3 * signed[::-1]],
        }
        for domain, names in FUNCTIONS_BY_DOMAIN.items():
            for name in names.split():
                call = functools.partial(getattr(numpy, name), *arguments[domain])
                operations[f"numpy.{name}({dtype})"] = call
    return operations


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


def name_libc() -> str:
    """Returns a text such as "glibc 2.36", or "" for a different C library."""
    with contextlib.suppress(OSError, ValueError):
        return os.confstr("CS_GNU_LIBC_VERSION") or ""
    return ""


def name_cpu() -> str:
    with contextlib.suppress(OSError), open("/proc/cpuinfo", errors="replace") as lines:
        for line in lines:
            key, _, value = line.partition(":")
            if key.strip() == "model name":
                return value.strip()[:MAX_NAME]
    return os.uname().machine
