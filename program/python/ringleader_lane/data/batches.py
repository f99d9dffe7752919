"""A batch on its way from the process that reads it to the one that computes."""

from __future__ import annotations

import contextlib
import ctypes
import io
import mmap
import os
import pickle
import struct
import sys
from typing import Any, NamedTuple

from ..core.errors import Refused
from ..core.messages import Position

LARGE = 1 << 20  # bytes from which on a tensor lies behind the pickle, and is not copied again
ALIGNMENT = 64  # bytes, as PyTorch allocates: the bits of a product may depend on it


class Batch(NamedTuple):
    value: Any  # what collate has returned
    position: Position | None  # where the shard of a stream goes on
    examples: int = 0  # of a batch that was read


class BatchPickler(pickle.Pickler):
    """Pickles plain tensors as bytes. PyTorch is slow at it, and copies all memory of a view."""

    def __init__(self, file: io.BytesIO) -> None:
        self.large: list[pickle.PickleBuffer] = []
        super().__init__(file, pickle.HIGHEST_PROTOCOL, buffer_callback=self.is_inside)

    def is_inside(self, buffer: pickle.PickleBuffer) -> bool:
        return not any(buffer is other for other in self.large[-1:])

    def reducer_override(self, value: Any) -> Any:
        is_tensor = type(value) is getattr(sys.modules.get("torch"), "Tensor", None)
        if is_tensor and not vars(value):
            with contextlib.suppress(TypeError, RuntimeError):  # sparse, bfloat16, with a gradient
                if value.is_contiguous() and (array := value.numpy()).nbytes >= LARGE:
                    self.large.append(pickle.PickleBuffer(array.reshape(-1).view("uint8")))
                    return view_tensor, (self.large[-1], value.dtype, array.shape)
                if value.is_contiguous():
                    dtype = str(value.dtype).removeprefix("torch.")
                    return restore_tensor, (array.tobytes(), dtype, array.shape)
        return NotImplemented


def restore_tensor(content: bytes, dtype: str, shape: tuple[int, ...]) -> Any:
    """Returns a tensor with PyTorch's alignment, on which the bits of a product may depend."""
    import torch

    t = torch.empty(shape, dtype=getattr(torch, dtype), device="cpu")
    ctypes.memmove(t.data_ptr(), content, len(content))
    return t


def view_tensor(memory: Any, dtype: Any, shape: tuple[int, ...]) -> Any:
    import torch

    t = torch.frombuffer(memory, dtype=dtype).view(shape)
    return t.clone() if t.data_ptr() % ALIGNMENT else t


def pack_batch(batch: Batch) -> memoryview:
    """Returns a pickle, its large tensors, their places and sizes, and their number."""
    content = io.BytesIO()
    pickler = BatchPickler(content)
    places: list[int] = []
    try:
        pickler.dump(batch)
    except (pickle.PicklingError, TypeError, AttributeError) as error:
        raise Refused(
            f"collate returns a batch that cannot be passed to another process: {error}; "
            "want tensors, arrays and other values that pickle takes",
            "collate",
        ) from None
    for buffer in pickler.large:
        content.write(bytes(-content.tell() % ALIGNMENT))
        places += content.tell(), content.write(buffer)
    content.write(struct.pack(f"<{len(places) + 1}Q", *places, len(places)))
    return content.getbuffer()


def unpack_batch(content: memoryview) -> Batch:
    """Large tensors use the memory of content, which must be writable."""
    count = int.from_bytes(content[-8:], "little")
    places = struct.unpack_from(f"<{count}Q", content, len(content) - 8 * (count + 1))
    large = [content[at : at + size] for at, size in zip(places[::2], places[1::2], strict=True)]
    batch: Batch = pickle.loads(content, buffers=large)
    return batch


def map_batch(file: int) -> Batch:
    """Returns the batch in a file, and closes that. Writes to the batch do not reach the file."""
    try:
        if (size := os.fstat(file).st_size) < LARGE:  # a copy costs less than a mapping
            return unpack_batch(memoryview(os.pread(file, size, 0)))
        return unpack_batch(memoryview(mmap.mmap(file, 0, access=mmap.ACCESS_COPY)))
    finally:
        os.close(file)
