"""An example is what read had when it yielded it. read may fill the same buffer again afterwards.

Plain examples are copied. A copy of any other one could differ in its layout or its identity, and so
change the bits of a job. It is pickled instead, and the pickle counts only if the example changes.
"""

from __future__ import annotations

import contextlib
import io
import pickle
import sys
from typing import Any, NamedTuple

import numpy

from .batches import restore_tensor

IMMUTABLE = {type(None), bool, int, float, complex, str, bytes, range} | {
    kind for kind in numpy.sctypeDict.values() if kind not in (numpy.void, numpy.object_)
}


class NotPlain(Exception):
    """A value has no cheap copy that is like it in every way."""


class Snapshot(NamedTuple):
    """An example that is not plain."""

    example: Any
    pickled: bytes | None  # None: pickle does not take it

    def restore(self) -> Any:
        if self.pickled is None or pickle_example(self.example) == self.pickled:
            return self.example
        return pickle.loads(self.pickled)


def keep_example(example: Any) -> Any:
    """Returns a copy, or a Snapshot."""
    try:
        return copy_plain(example)
    except (NotPlain, RecursionError):
        return Snapshot(example, pickle_example(example))


def restore_examples(kept: list[Any]) -> list[Any]:
    return [x.restore() if type(x) is Snapshot else x for x in kept]


def copy_objects(array: Any) -> Any:
    """Replaces the elements of an array of objects by copies."""
    if not IMMUTABLE.issuperset(map(type, array.flat)):
        for at in numpy.ndindex(array.shape):
            kept = keep_example(array[at])
            if type(kept) is not Snapshot:
                array[at] = kept
            elif kept.pickled is not None:
                array[at] = pickle.loads(kept.pickled)
    return array


def copy_plain(value: Any) -> Any:
    kind = type(value)
    if kind in IMMUTABLE:
        return value
    if kind is numpy.ndarray and value.flags.c_contiguous and value.dtype.kind not in "OVT":
        return value.copy()
    if kind is tuple:
        return tuple([x if type(x) in IMMUTABLE else copy_plain(x) for x in value])
    if kind is list:
        return value[:] if IMMUTABLE.issuperset(map(type, value)) else list(map(copy_plain, value))
    if kind is dict:
        return {key: x if type(x) in IMMUTABLE else copy_plain(x) for key, x in value.items()}
    if is_tensor(value) and value.is_contiguous() and not value.requires_grad and not vars(value):
        return value.clone()
    raise NotPlain


def is_tensor(value: Any) -> bool:
    torch: Any = sys.modules.get("torch")
    return type(value) is getattr(torch, "Tensor", None) and value.layout == torch.strided


class ExamplePickler(pickle.Pickler):
    """Pickles only the elements of a view. PyTorch and Arrow would take all of its memory."""

    def reducer_override(self, value: Any) -> Any:
        if isinstance(value, memoryview):
            return memoryview.cast, (Bytes(value.tobytes()), value.format, value.shape)
        with contextlib.suppress(TypeError, RuntimeError, NotImplementedError):
            if is_tensor(value) and not value.requires_grad:
                flat = value.new_empty(value.shape).copy_(value).reshape(-1)
                content = flat.view(sys.modules["torch"].uint8).numpy().tobytes()  # also bfloat16
                dtype = str(value.dtype).removeprefix("torch.")
                return restore_tensor, (content, dtype, tuple(value.shape))
            if type(value).__module__ == "pyarrow.lib" and hasattr(value, "take"):
                return value.take(numpy.arange(len(value))).__reduce__()
        return NotImplemented


class Bytes(bytes):
    """Comes out of a pickle as a memoryview."""

    def __reduce__(self) -> Any:
        return memoryview, (bytes(self),)


def pickle_example(example: Any) -> bytes | None:
    content = io.BytesIO()
    try:
        ExamplePickler(content, 4).dump(example)
    except Exception:
        return None
    return content.getvalue()
