"""Tells whether the values that hooks keep in attributes have changed."""

from __future__ import annotations

import collections
import contextlib
import itertools
import math
import sys
from collections.abc import Collection
from types import MethodType
from typing import Any, cast

import numpy
import torch

from ...core.fingerprint import checksum
from ...usercode.clocks import MARKING, PLAIN, READINGS
from ...usercode.hidden import describe_array
from .constants import spell_constant
from .object_names import list_values
from .placeholders import is_placeholder

SCALARS = (type(None), bool, int, float, str, bytes)
SEQUENCES = (list, tuple, set, frozenset, collections.deque)
ARRAYS = (torch.Tensor, numpy.ndarray)
CLOCK_IDS = set(map(id, [*PLAIN.values(), *MARKING.values()]))

MAX_DEPTH = 4
SAMPLED = 32  # parts at each end of a container whose content is compared
MAX_FLAT = 4096  # numbers or texts in a container of which all are compared
MAX_SENT = 1 << 16  # elements of an array that a shard gets or sets
MAX_ITEMS = 64  # of a list that a shard gets

CLOCK, MISSING = "\0clock", "\0no"  # stand for a time, and for an attribute that is not there


def is_frame(value: object) -> bool:
    return type(value) is getattr(sys.modules.get("pandas"), "DataFrame", None)


def has_state(value: object) -> bool:
    """Accelerate's loaders have both methods, which fail. The job has its own place in the data."""
    has_both = hasattr(type(value), "state_dict") and hasattr(type(value), "load_state_dict")
    return has_both and not type(value).__module__.startswith("accelerate.data_loader")


def holds_model(value: object, known: Collection[int]) -> bool:
    """Tells whether a layer outside of the model has some of its weights, as a loss may."""
    is_layer = issubclass(type(value), torch.nn.Module) and id(value) not in known
    return is_layer and any(id(p) in known for p in cast(torch.nn.Module, value).parameters())


def read_own_state(value: Any, known: Collection[int]) -> object:
    if not holds_model(value, known):
        return value.state_dict()
    return [t for t in (*value.parameters(), *value.buffers()) if id(t) not in known]


def describe_value(value: Any, known: Collection[int], depth: int = 0) -> object:  # noqa: PLR0911
    """Returns something that changes with a value. Of a large one, only a sample counts.

    known has the ids of objects whose content does not count.
    """
    kind = type(value)
    if kind in SCALARS or kind in READINGS or issubclass(kind, numpy.generic):
        return repr(value) if kind not in (str, bytes) else value
    if id(value) in CLOCK_IDS:
        return CLOCK
    if id(value) in known or depth > MAX_DEPTH or is_placeholder(value):
        return id(value)
    if issubclass(kind, ARRAYS):
        array = value.detach() if issubclass(kind, torch.Tensor) else value
        is_small = kind in ARRAYS and not getattr(array, "is_meta", False)
        is_small = is_small and not getattr(array, "is_nested", False)
        is_small = is_small and math.prod(array.shape) <= MAX_SENT
        return checksum(array) if is_small else describe_array(array)
    if kind is MethodType:  # each access makes a new one
        return id(value.__func__), id(value.__self__)
    if issubclass(kind, (dict, *SEQUENCES)):
        return describe_parts(value, known, depth + 1)
    if has_state(value):
        return id(value), describe_value(read_own_state(value, known), known, depth + 1)
    return (id(value), value.shape) if is_frame(value) else spell_constant(value) or id(value)


def describe_parts(value: Any, known: Collection[int], depth: int) -> object:
    parts = list_values(value)
    last = () if isinstance(value, (set, frozenset)) or len(value) <= SAMPLED else reversed(parts)
    ends = [*itertools.islice(parts, SAMPLED), *itertools.islice(last, SAMPLED)]
    whole = []
    if len(value) <= MAX_FLAT:
        with contextlib.suppress(TypeError):  # a part has no hash
            whole += [hash(tuple(value))] if isinstance(value, dict) else []
            if len(value) > len(ends) and all(type(part) in SCALARS for part in ends):
                whole.append(hash(tuple(parts)))
    return len(value), whole, [describe_value(part, known, depth) for part in ends]
