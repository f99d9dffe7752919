"""Gives the optimizer of a forked NumPy or JAX job the leaves that its source has learned."""

from __future__ import annotations

import contextlib
import math
import sys
from collections.abc import Callable, Collection, Iterator
from typing import Any

import numpy

from ..state.carryover import Fork, refuse_fork
from .pytrees import name_leaves, split_node


def list_classes(node: Any, name: str = "") -> Iterator[tuple[str, str]]:
    """Yields the places and the classes of the named tuples with fields in a state.

    Only these tell Adam's moments from AdaBelief's, whose leaves have the same names.
    """
    if split := split_node(node):
        if getattr(node, "_fields", None):
            yield name, type(node).__name__
        for key, child in zip(split[0], split[1], strict=True):
            yield from list_classes(child, f"{name}.{key}" if name else f"{key}")


def carry_leaves(
    now: dict[str, Any],
    first: dict[str, Any],
    new: dict[str, Any],
    parameters: Collection[str],
    fork: Fork,
) -> dict[str, Any]:
    """Returns the leaves of the new state. A mask may add or remove those of a parameter."""

    def is_of_parameter(leaf: str) -> bool:
        keys = leaf.split(".")
        return any(".".join(keys[i:]) in parameters for i in range(len(keys)))

    added, dropped = [n for n in new if n not in now], [n for n in now if n not in new]
    other = [name for name in (*added, *dropped) if not is_of_parameter(name)]
    if other:
        cause = f"has a state of another form than the source's, first at {other[0]}"
        raise refuse_fork("optimizer", cause, "the same chain of transformations")
    fork.note("the fork begins with a fresh {}", added)
    fork.note("the fork drops {}", dropped)
    carried = dict(new)
    for name in (name for name in new if name in now):
        if getattr(now[name], "shape", ()) != getattr(new[name], "shape", ()):
            cause = f"has {name} as {list(new[name].shape)}, and the source {list(now[name].shape)}"
            raise refuse_fork("optimizer", cause, "the same shape")
        # Optax computes an injected schedule anew in each step.
        label = f"_{name}" if "hyperparams." in name and now[name] != first[name] else name
        carried[name] = fork.merge(now[name], first[name], new[name], label)
    return carried


def measure_degrees(optimizer: Any, fill: Callable[[float], Any]) -> dict[str, int]:
    """Returns the power of the gradient with which each leaf of the state grows in a first step.

    Adam and Adamax have one class of state, with the degrees 2 and 1. No setting changes a degree.
    fill returns a small tree of parameters that all have one value.
    """

    def step_twice() -> list[Any]:
        state = optimizer.init(fill(0))
        return [optimizer.update(fill(size), state, fill(0))[1] for size in (2**-12, 2**-11)]

    degrees = {}
    with contextlib.suppress(Exception):  # it may need the true shapes
        states = sys.modules["jax"].jit(step_twice)()
        once, twice = (name_leaves(state, "optimizer") for state in states)
        for name, x in once.items():
            if "float" in str(getattr(x, "dtype", "")) and x.size:
                a, b = (abs(float(numpy.asarray(y).flat[0])) for y in (x, twice[name]))
                # A constant, such as Adagrad's first sum, or a clip would give a fraction or 0.
                power = math.log2(b / a) if 0 < a < b < math.inf else 0
                if round(power) and abs(power - round(power)) < 0.01:
                    degrees[name] = round(power)
    return degrees


def check_degrees(own: dict[str, int], fork: Fork) -> None:
    old = fork.beginning.get("degrees", {}) if fork.beginning else {}
    for name in (name for name in own if old.get(name, own[name]) != own[name]):
        cause = f"keeps the gradient to the power of {own[name]} in {name}, and the source to that of {old[name]}"
        raise refuse_fork("optimizer", cause, "the same transformation")


def check_classes(state: Any, fork: Fork) -> None:
    old = fork.beginning.get("classes", {}) if fork.beginning else {}
    for place, kind in list_classes(state):
        if old.get(place, kind) != kind:
            cause = f"has a {kind} where the source has a {old[place]}"
            raise refuse_fork("optimizer", cause, "the same transformation")
