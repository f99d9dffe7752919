"""Files in the safetensors format, in which states pass between the worker and a program."""

from __future__ import annotations

import functools
import hashlib
import json
import math
import struct
from collections.abc import Callable
from typing import Any, NamedTuple

import numpy

from .channel import map_memory

# The element types of the format by their names in NumPy and PyTorch, with their sizes in bytes.
TYPES = {
    "bool": ("BOOL", 1),
    "uint8": ("U8", 1),
    "int8": ("I8", 1),
    "float8_e4m3fn": ("F8_E4M3", 1),
    "float8_e5m2": ("F8_E5M2", 1),
    "uint16": ("U16", 2),
    "int16": ("I16", 2),
    "float16": ("F16", 2),
    "bfloat16": ("BF16", 2),
    "uint32": ("U32", 4),
    "int32": ("I32", 4),
    "float32": ("F32", 4),
    "uint64": ("U64", 8),
    "int64": ("I64", 8),
    "float64": ("F64", 8),
    "complex64": ("C64", 8),
}
NAMES = {code: name for name, (code, _) in TYPES.items()}

OPTIMIZER = "optimizer/"  # begins the names of the optimizer's tensors

name_type: Callable[[Any], str] = functools.cache(str)  # NumPy composes the name anew each time


class Stored(NamedTuple):
    """A tensor of a file."""

    dtype: str  # a key of TYPES
    shape: list[int]
    read: Callable[[], Any]  # returns the elements in row-major order, as a flat array of uint8

    @property
    def size(self) -> int:
        return TYPES[self.dtype][1] * math.prod(self.shape)


def store_array(array: Any) -> Stored:
    """Describes an array of NumPy or JAX."""
    return Stored(
        name_type(array.dtype),
        list(array.shape),
        lambda: numpy.ascontiguousarray(array).reshape(-1).view(numpy.uint8),
    )


def load_array(stored: Stored) -> Any:
    """Returns a new array. NumPy knows bfloat16 once JAX is imported."""
    return stored.read().copy().view(stored.dtype).reshape(stored.shape)


def make_header(tensors: dict[str, Stored], tree: str) -> bytes:
    header: dict[str, Any] = {"__metadata__": {"tree": tree}}
    at = 0
    for name, t in tensors.items():
        offsets = [at, at + t.size]
        header[name] = {"dtype": TYPES[t.dtype][0], "shape": t.shape, "data_offsets": offsets}
        at += t.size
    text = json.dumps(header).encode()
    text += b" " * (-len(text) % 8)  # aligns the first tensor
    return struct.pack("<Q", len(text)) + text


def pack_tensors(tensors: dict[str, Stored], tree: str = "") -> bytes:
    """Returns the content of a file."""
    return b"".join([make_header(tensors, tree), *(t.read() for t in tensors.values())])


def write_file(file: int, tensors: dict[str, Stored], tree: str = "") -> None:
    """Writes tensors one at a time, and closes the file."""
    with open(file, "wb") as out:
        out.write(make_header(tensors, tree))
        for t in tensors.values():
            out.write(t.read())


def hash_file(tensors: dict[str, Stored], tree: str) -> int:
    """Returns the hash that a state's file has in its digest: see checkpoints/FORMAT.md."""
    hashes = [hashlib.sha256(tree.encode())]
    for name, t in tensors.items():
        shape = " ".join(map(str, t.shape))
        hashes.append(hashlib.sha256(f"{name}\0{TYPES[t.dtype][0]}\0[{shape}]\0".encode()))
        hashes[-1].update(t.read())
    return sum(int.from_bytes(h.digest()[:8], "big") for h in hashes) % 2**64


def read_file(file: int) -> tuple[dict[str, Stored], str]:
    """Returns the tensors and the tree of a file that the worker has written, and closes it."""
    return unpack_tensors(map_memory(file, writable=False))


def unpack_tensors(packed: Any) -> tuple[dict[str, Stored], str]:
    """Returns the tensors and the tree in the content of a file."""
    content = numpy.frombuffer(packed, numpy.uint8)
    start = 8 + struct.unpack("<Q", content[:8].tobytes())[0]
    header = json.loads(content[8:start].tobytes())
    tree = header.pop("__metadata__")["tree"]

    def describe(entry: dict[str, Any]) -> Stored:
        begin, end = entry["data_offsets"]
        data = content[start + begin : start + end]
        return Stored(NAMES[entry["dtype"]], entry["shape"], lambda: data)

    return {name: describe(entry) for name, entry in header.items()}, tree
