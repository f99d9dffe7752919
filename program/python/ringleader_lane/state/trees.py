"""The state of an optimizer as JSON. Unlike a pickle, it runs no code when it is read."""

from __future__ import annotations

import collections
import sys
from collections.abc import Callable, Mapping
from typing import Any

import numpy

from ..core.errors import Refused

SEQUENCES: dict[str, Any] = {"list": list, "tuple": tuple, "set": set, "frozenset": frozenset}
MAPPINGS: dict[str, Any] = {
    "dict": dict,
    "OrderedDict": collections.OrderedDict,
    "Counter": collections.Counter,
}


def encode_tree(value: Any, path: str, put: Callable[[str, Any], Any]) -> Any:
    """Returns JSON for a value. put gets each array with its path, and returns JSON for it.

    Each value that JSON lacks becomes {kind: content}. Floats keep all bits.
    """
    kind, torch = type(value), sys.modules.get("torch")
    if value is None or kind in (bool, int, str):
        return value
    content: Any
    if kind is float:
        name, content = "float", value.hex()
    elif kind is bytes:
        name, content = "bytes", value.hex()
    elif isinstance(value, numpy.generic):
        name, content = "scalar", [value.dtype.str, value.tobytes().hex()]
    elif hasattr(value, "shape") and hasattr(value, "dtype"):
        name, content = "array", put(path, value)
    elif torch and isinstance(value, torch.dtype):
        name, content = "dtype", str(value).removeprefix("torch.")
    elif isinstance(value, Mapping):
        name = kind.__name__ if kind in MAPPINGS.values() else "dict"
        content = [
            [encode_tree(key, path, refuse_key), encode_tree(part, f"{path}/{key}", put)]
            for key, part in value.items()
        ]
    elif kind is collections.deque:
        name, content = "deque", encode_tree((list(value), value.maxlen), path, put)
    elif kind in SEQUENCES.values() or (torch and kind is torch.Size):
        name = kind.__name__
        parts = sorted(value, key=repr) if isinstance(value, (set, frozenset)) else value
        content = [encode_tree(part, f"{path}/{i}", put) for i, part in enumerate(parts)]
    else:
        raise refuse_value(path, f"a {kind.__name__}")
    return {name: content}


def refuse_key(path: str, _: Any) -> None:
    raise refuse_value(path, "a dict whose keys are tensors")


def refuse_value(path: str, what: str) -> Refused:
    return Refused(
        f"optimizer has {what} in its state, at {path}, and a checkpoint cannot store that; "
        "want tensors, arrays, numbers and texts, and lists, tuples, sets and dicts of them",
        "optimizer",
    )


def decode_tree(value: Any, get: Callable[[Any], Any]) -> Any:
    """Undoes encode_tree. get returns an array for what put has returned."""
    if not isinstance(value, dict):
        return value
    ((name, content),) = value.items()
    if name in MAPPINGS:
        return MAPPINGS[name]({decode_tree(k, get): decode_tree(v, get) for k, v in content})
    if name in SEQUENCES:
        return SEQUENCES[name](decode_tree(part, get) for part in content)
    readers: dict[str, Callable[[], Any]] = {
        "float": lambda: float.fromhex(content),
        "bytes": lambda: bytes.fromhex(content),
        "scalar": lambda: numpy.frombuffer(bytes.fromhex(content[1]), content[0])[0],
        "array": lambda: get(content),
        "dtype": lambda: getattr(sys.modules["torch"], content),
        "deque": lambda: collections.deque(*decode_tree(content, get)),
        "Size": lambda: sys.modules["torch"].Size(content),
    }
    return readers[name]()


def put_number(_: str, array: Any) -> Any:
    """A put for the settings of an optimizer: it keeps only arrays that are one number."""
    return float(array) if array.shape == () else None
