"""Gives each validation the same random numbers, also from generators that no state has."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from types import ModuleType

from torch.utils.data import DataLoader, Sampler

from .owners import DATA, GENERATORS, Owner, is_left_alone, unpack_value
from .tracker import Tracker
from .values import ARRAYS, SCALARS

MAX_DEPTH = 6  # as from a loader through its samplers, or through data sets and transforms


def find_drawers(roots: list[object], tracker: Tracker) -> list[Owner]:
    """Returns the generators and samplers that some objects refer to, and that are no owners."""
    found: dict[int, Owner] = {}
    values = [value for _, value in unpack_value("", roots, levels=3)]
    for _ in range(MAX_DEPTH):
        new = {id(x): Owner(x, DATA) for x in values if id(x) not in found and may_hold(x)}
        found |= new
        values = [value for owner in new.values() for _, value in owner.list_held()]
    for owner in tracker.owners.values():
        found.pop(id(owner.value), None)
    return [o for o in found.values() if issubclass(type(o.value), (*GENERATORS, Sampler))]


def may_hold(value: object) -> bool:
    if issubclass(type(value), (*SCALARS, *ARRAYS, type, ModuleType)):
        return False
    return issubclass(type(value), DataLoader) or not is_left_alone(value)


@contextlib.contextmanager
def rewind_drawers(drawers: list[Owner]) -> Iterator[None]:
    with contextlib.ExitStack() as block:
        for owner in drawers:
            block.callback(owner.attributes.update, owner.list_attributes())
        yield
