"""Tells the worker which code the interpreter's libraries can choose from on this CPU."""

from __future__ import annotations

import contextlib
import importlib.metadata
import sys
from typing import TypedDict

from .versions import read_minor

OLDEST_JAX = [0, 5]  # whose XLA has a flag for the instruction set; an unknown flag ends a process


class Processor(TypedDict):
    """See processor in arithmetic.go."""

    features: list[str]
    dispatched: list[str]
    limits_jax: bool


def describe_processor() -> Processor:
    """Imports NumPy, which reads its variables only once, so discard the process afterwards."""
    import numpy

    core = "numpy.core" if read_minor(numpy.__version__) < [2] else "numpy._core"
    native = sys.modules[f"{core}._multiarray_umath"]
    features = [name for name, is_present in native.__cpu_features__.items() if is_present]
    limits_jax = False
    with contextlib.suppress(importlib.metadata.PackageNotFoundError):
        limits_jax = read_minor(importlib.metadata.version("jaxlib")) >= OLDEST_JAX
    return {
        "features": features,
        "dispatched": [name for name in native.__cpu_dispatch__ if name in features],
        "limits_jax": limits_jax,
    }
