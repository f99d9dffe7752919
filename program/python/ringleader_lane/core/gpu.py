"""Checks the GPU of a process, for PyTorch and JAX."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from contextlib import contextmanager

from .errors import Refused, advise_gpu_memory


def is_gpu_broken() -> bool:
    """Tells whether this process has used a GPU, and cannot any more. A new process may.

    Most errors of a GPU show at a later wait, in the words of whichever code waits.
    """
    torch, bridge = sys.modules.get("torch"), sys.modules.get("jax._src.xla_bridge")
    try:
        if torch and torch.cuda.is_initialized():
            torch.cuda.synchronize()
        if bridge and bridge.backends_are_initialized():
            sys.modules["jax"].device_put(1.0).block_until_ready()
    except Exception:
        return True
    return False


def count_shortages(device: str) -> int:
    """Returns how often PyTorch has found no memory on the GPU."""
    torch = sys.modules.get("torch")
    if device != "cuda" or not torch or not hasattr(torch._C, "_cuda_memoryStats"):
        return 0
    return int(torch.cuda.memory_stats_as_nested_dict().get("num_ooms", 0))


@contextmanager
def refuse_shortage(function: str, device: str) -> Iterator[None]:
    """Refuses a result for which memory was short: cuDNN then silently takes another algorithm."""
    before = count_shortages(device)
    yield
    if count_shortages(device) > before:
        raise Refused(
            f"{function} has run out of the GPU's memory and gone on, so its bits depend on the "
            f"free memory; {advise_gpu_memory()}",
            function,
            local=True,
        )
