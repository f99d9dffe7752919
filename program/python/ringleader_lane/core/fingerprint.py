"""Hashes of a program's values: workers compare them, and a check finds values that change."""

from __future__ import annotations

import contextlib
import ctypes
import hashlib
import marshal
import random
import sys
import zlib
from collections.abc import Iterable, Mapping
from types import ModuleType
from typing import Any, Protocol

LARGE = 1000  # parts of a list or a dict
MARSHALLED = 64  # examples at a time


class Digest(Protocol):
    def update(self, data: Any, /) -> None: ...


class Checksum:
    """CRC32 as a Digest."""

    value = 0

    def update(self, data: Any, /) -> None:
        self.value = zlib.crc32(data, self.value)


def checksum(value: Any) -> int:
    """Tells whether a value has changed in this process, much faster than fingerprint."""
    digest = Checksum()
    add_value(digest, value)
    return digest.value


def fingerprint(value: Any) -> str:
    digest = hashlib.sha256()
    add_value(digest, value)
    return digest.hexdigest()


def add_value(digest: Digest, value: Any) -> None:  # noqa: PLR0912  one for each kind
    """Adds a tensor, an array, a plain value, or a structure of them."""
    torch = sys.modules.get("torch")
    if isinstance(value, type):  # it may have the methods of an array
        value = type(value).__qualname__.encode()
    if isinstance(value, (bytes, bytearray, memoryview)):
        digest.update(value)
    elif torch is not None and isinstance(value, torch.Tensor):
        add_tensor(digest, value)
    elif hasattr(value, "tobytes") and has_objects(value) and not getattr(value, "ndim", 1):
        add_value(digest, value.tolist())
    elif hasattr(value, "tobytes") and not has_objects(value):
        digest.update(f"{getattr(value, 'dtype', '')} {getattr(value, 'shape', '')} ".encode())
        add_elements(digest, value)
    elif isinstance(digest, Checksum) and type(value) in (list, tuple, dict) and len(value) > LARGE:
        add_parts(digest, value.items() if isinstance(value, dict) else value)
    elif isinstance(value, Mapping):
        digest.update(f"{len(value)} names ".encode())
        for key, part in value.items():
            digest.update(f"{key!r}: ".encode())
            add_value(digest, part)
    elif isinstance(value, (set, frozenset)):
        add_value(digest, sorted(value, key=repr))
    elif isinstance(value, (list, tuple)) or hasattr(value, "tolist"):
        digest.update(f"{len(value)} of ".encode())
        for part in value:
            add_value(digest, part)
    elif state := generator_state(value):
        digest.update(state.encode())
    elif isinstance(value, (type(None), bool, int, float, complex, str)):
        digest.update(repr(value).encode())
    else:
        digest.update(type(value).__qualname__.encode())  # its text may have an address


def has_objects(array: Any) -> bool:
    return bool(getattr(getattr(array, "dtype", None), "hasobject", False))


def add_elements(digest: Digest, array: Any) -> None:
    """Adds array.tobytes(), if possible without a copy: the array may be a whole data set."""
    numpy = sys.modules.get("numpy")
    if numpy and type(array) in (numpy.ndarray, numpy.void) and has_padding(array.dtype):
        cleared = numpy.zeros(array.shape, array.dtype)
        copy_fields(cleared, array)
        digest.update(cleared.tobytes())
    elif numpy is None or type(array) not in (numpy.ndarray, numpy.memmap):
        digest.update(array.tobytes())
    elif isinstance(digest, Checksum) and getattr(array, "mode", None) == "r":
        return  # the program cannot change this file, which may be larger than the memory
    elif array.flags.c_contiguous and array.nbytes:
        digest.update(array.reshape(-1).view("uint8"))
    else:
        digest.update(array.tobytes())


def has_padding(dtype: Any) -> bool:
    """Tells whether a structured type has bytes that belong to no field, and may have any value."""
    fields = [dtype[name] for name in dtype.names or ()]
    used = sum(field.itemsize for field in fields)
    return bool(fields) and (used < dtype.itemsize or any(has_padding(f.base) for f in fields))


def copy_fields(to: Any, array: Any) -> None:
    for name in to.dtype.names or ():
        copy_fields(to[name], array[name])
    if not to.dtype.names:
        to[...] = array


def add_parts(digest: Checksum, parts: Iterable[Any]) -> None:
    """Adds the parts of a large structure. marshal is much faster for plain values."""
    for part in parts:
        try:
            digest.update(marshal.dumps(part, 2))  # later versions depend on reference counts
        except ValueError:
            add_value(digest, part)


def add_tensor(digest: Digest, tensor: Any) -> None:
    torch = sys.modules["torch"]
    if is_small_and_plain(tensor):  # as most examples are
        digest.update(f"{tensor.dtype} {list(tensor.shape)} ".encode())
        digest.update(ctypes.string_at(tensor.data_ptr(), tensor.nbytes))
        return
    for part in split_tensor(tensor):
        dense = part.detach().cpu().resolve_conj().resolve_neg().contiguous()
        digest.update(f"{dense.dtype} {list(dense.shape)} ".encode())
        if dense.numel():
            digest.update(dense.as_strided([dense.numel()], [1]).view(torch.uint8).numpy())


def add_selected(digest: Digest, selected: Any, batch: int) -> None:
    """Is add_value for each list of batch examples among those that select_batch has selected."""
    numpy, torch = sys.modules["numpy"], sys.modules["torch"]
    columns = selected if isinstance(selected, list) else [selected]
    count = len(columns[0])

    def repeat(text: str) -> Any:
        return numpy.broadcast_to(numpy.frombuffer(text.encode(), "u1"), (count, len(text)))

    parts = [repeat(f"{len(columns)} of ")] if isinstance(selected, list) else []
    for t in columns:
        parts.append(repeat(f"{t.dtype} {list(t.shape)[1:]} "))
        if t.numel():
            flat = t.contiguous().as_strided([t.numel()], [1])
            parts.append(flat.view(torch.uint8).numpy().reshape(count, -1))
    examples = numpy.hstack(parts)
    for first in range(0, count, batch):
        some = examples[first : first + batch]
        digest.update(f"{len(some)} of ".encode() + some.tobytes())


def is_small_and_plain(t: Any) -> bool:
    """Tells whether the memory of a tensor has just its values, and a copy costs little."""
    torch = sys.modules["torch"]
    if type(t) is not torch.Tensor or t.layout is not torch.strided or t.is_nested or not t.is_cpu:
        return False
    has_flag = t.is_conj() or t.is_neg() or t.is_quantized or t._is_zerotensor()
    return not has_flag and t.is_contiguous() and 0 < t.nbytes <= 1 << 14


def split_tensor(t: Any) -> list[Any]:
    """Returns the strided tensors that hold the content of a tensor of any layout."""
    torch = sys.modules["torch"]
    if t.layout == torch.sparse_coo:
        return [t._indices(), t._values()]  # indices() wants a coalesced tensor
    if t.layout in (torch.sparse_csr, torch.sparse_bsr):
        return [t.crow_indices(), t.col_indices(), t.values()]
    if t.layout in (torch.sparse_csc, torch.sparse_bsc):
        return [t.ccol_indices(), t.row_indices(), t.values()]
    if t.is_nested:
        return list(t.unbind()) if t.layout == torch.strided else [t.offsets(), t.values()]
    return [t]


def checksum_examples(examples: list[Any], start: int, plain: bool = False) -> int:
    """Continues a CRC32 with examples. Equal examples give the same in each process.

    marshal takes plain values and the bytes of arrays many times as fast as add_value. plain
    says that no example has an array with addresses, which saves the search.
    """
    digest = Checksum()
    digest.value = start
    for first in range(0, len(examples), MARSHALLED):
        some: Any = examples[first : first + MARSHALLED]
        if plain or not has_addresses(some):
            with contextlib.suppress(ValueError):
                some = marshal.dumps(some, 2)
        add_value(digest, some)
    return digest.value


def has_addresses(value: Any) -> bool:
    """Tells whether the bytes of an array in a value may have addresses or padding."""
    if isinstance(value, (list, tuple, dict)):
        return any(map(has_addresses, value.values() if isinstance(value, dict) else value))
    return getattr(getattr(value, "dtype", None), "kind", "") in ("O", "V", "T")


def generator_state(value: Any) -> str:
    """Returns the state of a generator of random numbers, or nothing."""
    if isinstance(value, random.Random):
        return repr(value.getstate())
    if hasattr(value, "bit_generator"):  # numpy.random.Generator
        return repr(value.bit_generator.state)
    if hasattr(value, "get_state") and hasattr(value, "manual_seed"):  # torch.Generator
        return repr(value.get_state().numpy().tobytes())
    return ""


def checksum_globals(module: ModuleType) -> dict[str, int]:
    """Returns a checksum of each global variable of a program that holds data."""
    skipped = (ModuleType, type)
    return {
        name: checksum(value)
        for name, value in vars(module).items()
        if not name.startswith("__") and not isinstance(value, skipped) and not callable(value)
    }
