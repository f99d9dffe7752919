"""Finds optimizers and schedulers in what a program returns, and reads their states."""

from __future__ import annotations

import functools
import operator
from collections.abc import Iterator
from typing import Any

import torch
from torch.optim.lr_scheduler import LRScheduler

from ..state.carryover import is_same

Path = tuple[Any, ...]  # the name of a part, and keys in its state
Group = dict[str, Any]  # an element of param_groups


def is_optimizer_state(state: Any) -> bool:
    return isinstance(state, dict) and {"state", "param_groups"} <= state.keys()


def walk_states(state: Any, path: Path = ()) -> Iterator[tuple[Path, Any]]:
    """Yields a state and the dicts and lists in it, but nothing inside the state of an optimizer."""
    if isinstance(state, (dict, list)):
        yield path, state
        if not is_optimizer_state(state):
            for key, inner in state.items() if isinstance(state, dict) else enumerate(state):
                yield from walk_states(inner, (*path, key))


def look_up(states: Any, path: Path) -> Any:
    try:
        return functools.reduce(operator.getitem, path, states)
    except (LookupError, TypeError):
        return None


def list_held(part: Any) -> Iterator[Any]:
    """Yields the attributes of an object, and the elements of those that are lists or dicts."""
    for value in getattr(part, "__dict__", {}).values():
        elements = value.values() if isinstance(value, dict) else value
        yield from elements if isinstance(value, (list, tuple, dict)) else [value]


def find_objects(name: str, part: Any) -> dict[Path, Any]:
    """Returns a part, and the optimizers and schedulers whose states are inside of its own."""
    found: dict[Path, Any] = {(name,): part}
    if isinstance(part, LRScheduler):
        return found
    for inner in list_held(part):
        if isinstance(inner, (torch.optim.Optimizer, LRScheduler)):
            places = walk_states(part.state_dict(), (name,))
            state = inner.state_dict()
            same = (path for path, x in places if path not in found and is_same(x, state))
            if path := next(same, None):
                found[path] = inner
    return found


def replace_inner(state: Any, keys: Path, value: Any) -> Any:
    """Returns a state with another value at some keys. The argument stays as it is."""
    if not keys:
        return value
    if look_up(state, keys[:1]) is None:
        return state
    changed = state.copy()
    changed[keys[0]] = replace_inner(state[keys[0]], keys[1:], value)
    return changed


def leave_out_parameters(group: Group) -> Group:
    return {key: value for key, value in group.items() if key not in ("params", "param_names")}


def number_unnamed(groups: list[list[str | None]]) -> list[list[str]]:
    """Gives names to the parameters that are not in the model."""
    numbers = iter(range(sum(map(len, groups))))
    return [[name or f"#{next(numbers)}" for name in group] for group in groups]


def flatten(groups: list[list[str]]) -> list[str]:
    return [name for group in groups for name in group]


def number_states(state: dict[str, Any]) -> list[Any]:
    """Returns the state of each parameter of an optimizer, or None, in the order of its groups."""
    return [state["state"].get(n) for group in state["param_groups"] for n in group["params"]]
