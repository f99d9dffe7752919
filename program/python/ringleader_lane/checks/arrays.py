"""Checksums of the arrays that a program holds, whichever library has read them."""

from __future__ import annotations

import bisect
import itertools
import re
import sys
import zlib
from collections.abc import Iterator, Mapping
from typing import Any

import numpy

from ..core.fingerprint import checksum, checksum_examples, has_addresses
from ..data.holdings import MAX_PARTS, is_column, is_plain, list_held
from ..usercode.filehashes import WHOLE_BYTES
from ..usercode.variables import is_place

MAX_ENTRIES = 1 << 20  # of a list
MAX_SCRATCH = 32 << 20  # bytes; the C library gives a larger array new pages, which are zeros
CHUNK_BYTES = 16 << 20

Pieces = Iterator[tuple[str, Any]]  # arrays of NumPy or h5py and lists, by name


class HeldArrays:
    """A name has no indices, so the arrays of a list of data sets share one checksum.

    A loading that builds a cache may hold other types than one that reads it. So a checksum begins
    with two digits for the type, and is compared only with those of the same type.
    """

    def __init__(self) -> None:
        self.sums: dict[str, tuple[int, int]] = {}  # of the type and of the content
        self.is_partial = False
        self.too_large: set[str] = set()
        self.room = WHOLE_BYTES  # for arrays that lie in files
        self.mapped = list_mapped_borders()
        self.seen: dict[object, object] = {}  # by address
        self.small: list[tuple[str, Any, int]] = []  # with their own checksums

    def add_held(self, roots: Mapping[str, object], with_numbers: bool = False) -> None:
        for place, value in list_held(roots):
            if with_numbers and isinstance(value, (int, float)):
                self.add_piece(place, [value])
            if type(value) is list and len(value) > MAX_PARTS and not is_column(value):
                self.is_partial = True
            try:
                for name, piece in list_pieces(re.sub(r"\[\d+]", "[]", place), value):
                    self.add_piece(name, piece)
            except Exception:  # no kind of array may keep a program from training
                self.is_partial = True

    def add_piece(self, name: str, piece: Any) -> None:
        kind, total = self.sums.get(name, (0, 0))
        if not len(piece) or name in self.too_large:
            return
        if isinstance(piece, (list, tuple)):
            if any(isinstance(x, str) and is_place(x) for x in list_leaves(piece[0])):
                return  # each machine has its own paths
            self.is_partial |= len(piece) > MAX_ENTRIES
            total = checksum_examples(list(piece[:MAX_ENTRIES]), total, not has_addresses(piece[0]))
            kind = kind or checksum([describe_type(x) for x in list_leaves(piece[0])])
        elif self.admit_array(name, piece):
            total = add_array(piece, total)
            kind = kind or checksum(describe_type(piece[:0]))
            if isinstance(piece, numpy.ndarray) and piece.nbytes <= MAX_SCRATCH:
                self.small.append((name, piece, add_array(piece, 0)))
        else:
            return
        self.sums[name] = kind, total

    def admit_array(self, name: str, array: Any) -> bool:
        """Takes each array once, and one in a file only while there is room."""
        is_in_file = not isinstance(array, numpy.ndarray)
        if not is_in_file:
            key = (start := array.ctypes.data), array.shape, array.strides
            if self.seen.setdefault(key, array) is not array:
                return False
            is_in_file = bisect.bisect(self.mapped, start) % 2 == 1
        if is_in_file and array.nbytes > self.room:
            self.is_partial = True
            self.too_large.add(name)
            return False
        self.room -= array.nbytes * is_in_file
        return True

    def take_sums(self) -> dict[str, str]:
        """Leaves out an array that has changed since: a buffer may begin with any bytes."""
        changed = {name for name, array, total in self.small if add_array(array, 0) != total}
        steady = (name for name in self.sums if name not in changed | self.too_large)
        return {name: f"{self.sums[name][0] % 256:02x}{self.sums[name][1]:08x}" for name in steady}


def checksum_values(roots: Mapping[str, object], counted: HeldArrays) -> str:
    """Covers the numbers that some functions use, and their arrays that are not counted yet."""
    values = HeldArrays()
    values.seen = dict(counted.seen)
    values.add_held(roots, with_numbers=True)
    return f"{checksum(sorted(values.sums.values())):08x}"


def list_mapped_borders() -> list[int]:
    """Returns the addresses at which the mappings of files begin and end, in order."""
    with open("/proc/self/maps", "rb") as maps:
        found = re.findall(rb"^(\w+)-(\w+) \S+ \S+ \S+ \d+ +/(?!dev/|memfd:)", maps.read(), re.M)
    return [int(address, 16) for borders in found for address in borders]


def list_leaves(value: Any) -> Iterator[Any]:
    """Yields a value, and the first few at each level below it."""
    yield value
    if isinstance(value, (list, tuple, dict)):
        for part in itertools.islice(value.values() if isinstance(value, dict) else value, 16):
            yield from list_leaves(part)


def describe_type(value: Any) -> str:
    is_dense = getattr(getattr(value, "flags", None), "c_contiguous", None)
    return f"{type(value).__name__} {getattr(value, 'dtype', '')} {is_dense}"


def add_array(array: Any, total: int) -> int:
    """Continues a CRC32, so the pieces in which a column comes make no difference."""
    rows = max(CHUNK_BYTES * len(array) // max(array.nbytes, 1), 1)
    for first in range(0, len(array), rows):
        chunk = numpy.ascontiguousarray(array[first : first + rows])
        total = zlib.crc32(chunk.reshape(-1).view("uint8"), total)
    return total


def list_pieces(name: str, value: Any) -> Pieces:
    kind = type(value)
    package, torch = kind.__module__.partition(".")[0], sys.modules.get("torch")
    if is_column(value):
        yield name, value
    elif issubclass(kind, numpy.memmap):
        return  # its file counts
    elif issubclass(kind, numpy.ndarray) and value.ndim:
        if value.dtype.names:  # the bytes between the fields may have any value
            for field in value.dtype.names:
                yield from list_pieces(f"{name}.{field}", value[field])
        elif value.dtype.kind in "biufcmM":
            yield name, numpy.asarray(value)
        elif value.size and is_plain(value.item(0)):
            yield name, value.ravel()[: MAX_ENTRIES + 1].tolist()
    elif torch and kind is torch.Tensor and value.layout is torch.strided and not value.is_nested:
        integers = {2: torch.int16, 1: torch.int8}.get(value.element_size(), value.dtype)
        if value.is_cpu and not value.is_quantized and not value.is_conj():  # NumPy has no bfloat16
            yield from list_pieces(name, value.detach().view(integers).numpy())
    else:
        yield from list_table_pieces(name, value, package)


def list_table_pieces(name: str, value: Any, package: str) -> Pieces:
    kind = type(value)
    if package in ("pandas", "polars") and kind.__name__ == "DataFrame":
        for column, series in (value if package == "pandas" else value.to_dict()).items():
            yield from list_pieces(f"{name}.{column}", series)
    elif package in ("pandas", "polars") and kind.__name__ == "Series":
        yield from list_pieces(name, value.to_numpy())
    elif package == "h5py" and kind.__name__ == "Dataset" and value and value.ndim:
        if value.dtype.kind in "biufc":
            yield name, value
    elif package == "pyarrow":
        yield from list_arrow_pieces(name, value)


def list_arrow_pieces(name: str, value: Any) -> Pieces:
    """Yields views of the values, so that a table on a disk stays there."""
    arrow = sys.modules["pyarrow"]
    if isinstance(value, arrow.Table):
        for column, chunks in zip(value.column_names, value.columns, strict=True):
            yield from list_arrow_pieces(f"{name}.{column}", chunks)
    elif isinstance(value, arrow.ChunkedArray):
        for chunk in value.chunks:
            yield from list_arrow_pieces(name, chunk)
    elif not isinstance(value, arrow.Array) or not len(value):
        return
    elif isinstance(value, (arrow.ListArray, arrow.LargeListArray, arrow.FixedSizeListArray)):
        yield from list_arrow_pieces(name, value.flatten())
    elif isinstance(value, (arrow.StringArray, arrow.LargeStringArray)):
        width = "i8" if isinstance(value, arrow.LargeStringArray) else "i4"
        _, offsets, text = value.buffers()
        start, end = numpy.frombuffer(offsets, width)[[value.offset, value.offset + len(value)]]
        if end > start and not is_place(value[0].as_py() or ""):
            yield name, numpy.frombuffer(text, "u1")[start:end]
    elif isinstance(value, (arrow.NumericArray, arrow.BooleanArray)):
        yield from list_pieces(name, value.to_numpy(zero_copy_only=False))
