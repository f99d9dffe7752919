"""Takes an installed package's bookkeeping out of the state once it differs between processes.

A tracker may record its memory use or its process id. The user cannot edit that code, so such a
value must not fail the job. Workers compare the hashes: see bookkeeping.go.
"""

from __future__ import annotations

import contextlib
import json
import math
from typing import Any

import torch

from ...core.fingerprint import checksum
from ..attributes.codec import Codec, Unstorable, simplify_value
from ..attributes.placeholders import Placeholder
from ..attributes.tracker import AttributeKey
from ..attributes.values import MAX_SENT
from .state import HookState

NEWEST = 64  # entries of a list that are compared after each step


class FigureCodec(Codec):
    """Rejects values with weights, such as a moving average. A difference there is a fault."""

    def put_array(self, path: str, array: Any) -> object:
        if math.prod(array.shape) > (1 if isinstance(array, torch.Tensor) else MAX_SENT):
            raise Unstorable
        return super().put_array(path, array)


def shorten_lists(value: object) -> object:
    """Keeps the cost of a step constant while a history grows."""
    if type(value) is list:
        return len(value), value[-NEWEST:]
    if isinstance(value, dict):
        return {key: shorten_lists(part) for key, part in value.items()}
    return value


def hash_bookkeeping(state: HookState) -> dict[AttributeKey, int]:
    """Hashes the stored form of each value, which is the same in a process that has resumed."""
    tracker, codec, hashes = state.tracker, FigureCodec(state.adapter.find_device()), {}
    for key in tracker.kept - tracker.private:
        if key.owner in tracker.installed:
            with contextlib.suppress(Unstorable):
                if key in tracker.first:
                    value = tracker.simplify_attribute(key, for_shards=False)
                else:
                    value = simplify_value(shorten_lists(tracker.read_value(key)), tracker.known)
                hashes[key] = checksum(json.dumps(codec.encode(value, "")))
    return hashes


def make_private(state: HookState, key: AttributeKey, step: int) -> None:
    """Lets each process keep its own value. Refuses the program if the given step uses it."""
    tracker, own = state.tracker, state.tracker.read_value(key)
    reason = f"{key.describe()}, which differs between processes; want the same value in all"
    tracker.write_value(key, Placeholder(reason))
    try:
        state.adapter.probe_step(min(step, state.adapter.steps - 1))
    finally:
        tracker.write_value(key, own)
    tracker.kept.add(key)
    tracker.private.add(key)
    state.add_note(
        f"trainer has an installed package that keeps {key.describe()}, which differs between "
        "processes; checkpoints leave it out, so a new process starts with its initial value"
    )
