"""Tells which arrays in the state of a part are settings, such as a table of rates."""

from __future__ import annotations

import hashlib
from collections.abc import Iterator
from typing import Any

import numpy
import torch

from ...state.carryover import Fork
from ..states import Path, is_optimizer_state, look_up, replace_inner, walk_states
from ..tensors import can_store, store_tensor

MAX_TABLE = 1 << 22  # elements


def list_arrays(state: Any) -> Iterator[tuple[Path, Any]]:
    """Yields the arrays in a state that may be settings. Those of an optimizer are none."""
    for path, inner in walk_states(state):
        for key, x in inner.items() if isinstance(inner, dict) else enumerate(inner):
            is_array = isinstance(x, numpy.ndarray) or (
                isinstance(x, torch.Tensor) and can_store(x)
            )
            if (
                is_array
                and x.ndim
                and numpy.prod(x.shape) <= MAX_TABLE
                and not is_optimizer_state(inner)
            ):
                yield (*path, key), x


def hash_array(x: Any) -> str:
    content = x.tobytes() if isinstance(x, numpy.ndarray) else store_tensor(x).read()
    return hashlib.sha256(content).hexdigest()


def name_array(part: str, keys: Path) -> str:
    return "/".join(map(str, (part, *keys)))


def describe_tables(network: torch.nn.Module, states: dict[str, Any]) -> dict[str, str]:
    """Returns hashes of the parts' first arrays, except for copies of the model, such as an anchor."""
    shapes = {t.shape for t in (*network.parameters(), *network.buffers()) if can_store(t)}
    return {
        name_array(name, keys): hash_array(x)
        for name, state in states.items()
        for keys, x in list_arrays(state)
        if isinstance(x, numpy.ndarray) or x.shape not in shapes
    }


def take_tables(part: str, now: Any, new: Any, own: dict[str, str], fork: Fork) -> Any:
    """Returns a state of the source, with the new job's arrays where training has changed nothing.

    part is its name in the source, and own has the hashes of the new arrays under that name.
    """
    recorded = fork.beginning.get("arrays") if fork.beginning else None
    taken, kept = [], []
    for keys, x in list(list_arrays(now)):
        name = name_array(part, keys)
        if name not in own or own[name] == (digest := hash_array(x)):
            continue
        if recorded is None or (fork.reseeded and recorded.get(name) == digest):
            kept.append(name)
        elif recorded.get(name) == digest:
            now = replace_inner(now, keys, look_up(new, keys))
            taken.append(name)
    fork.note(
        "the fork takes the new values of optimizer/{}, which training has never changed", taken
    )
    fork.note(
        "the fork keeps the source's optimizer/{}, although the new job begins with other values",
        kept,
    )
    return now
