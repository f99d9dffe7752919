"""Takes logged values that differ between processes out of the state: see hookupdate.go."""

from __future__ import annotations

import math
from collections.abc import Collection
from typing import Any

import torch

from ...core.fingerprint import checksum
from ...core.metrics import float_bits
from ...usercode.clocks import READINGS
from .state import HookState


def strip_suffix(name: object) -> str:
    """Lightning derives two names from that of a logged value."""
    return str(name).removesuffix("_step").removesuffix("_epoch")


def list_logged(state: HookState, step: int) -> dict[str, int]:
    """Returns the bits of what the update before a step has logged, and nothing monitors."""
    values = {**(state.figures if state.is_full else {}), **(state.find_numbers(step) or {})}
    values = {n: checksum(x) if isinstance(x, str) else x for n, x in values.items()}
    logged = {n: x for n, x in values.items() if isinstance(x, (int, float))}
    logged = {n: x for n, x in logged.items() if type(x) not in READINGS}
    return {n: float_bits(x) for n, x in logged.items() if not state.adapter.is_monitored(n)}


def blank_values(value: Any, names: Collection[str], is_named: bool = False) -> Any:
    """Returns a copy of a library's state, with NaN for the values of some names."""
    if type(value) in (list, tuple):
        return type(value)(blank_values(part, names) for part in value)
    if type(value) is dict:
        if "sums" in value and value.get("options", {}).get("name") in names:  # see read_results
            names = "value", "_forward_cache"
        return {
            key: blank_values(part, names, key in names or strip_suffix(key) in names)
            for key, part in value.items()
        }
    if is_named and isinstance(value, torch.Tensor):
        return torch.full_like(value, math.nan, dtype=torch.float32)
    return math.nan if is_named and value is not None else value


def blank_logged(state: HookState, names: list[str]) -> None:
    state.validated = blank_values(state.validated, names)
    state.adapter.write_library(blank_values(state.adapter.read_library(for_shards=False), names))
    for name in names:
        state.add_note(
            f"trainer logs {name}, which differs between processes; later hooks and the trainer's "
            "loggers get NaN for it"
        )
