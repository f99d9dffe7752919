"""A batch on its way from the process that reads it to the one that computes."""

from __future__ import annotations

import contextlib
import io
import pickle
import sys
from typing import Any, NamedTuple

from ..runtime.errors import Refused
from ..runtime.messages import Position


class Batch(NamedTuple):
    value: Any  # what collate has returned
    position: Position | None  # where the shard of a stream goes on
    examples: int = 0  # of a batch that was read


class BatchPickler(pickle.Pickler):
    """Pickles plain tensors as arrays. PyTorch is slow at it, and copies all memory of a view."""

    def reducer_override(self, value: Any) -> Any:
        is_tensor = type(value) is getattr(sys.modules.get("torch"), "Tensor", None)
        if is_tensor and not vars(value):
            with contextlib.suppress(TypeError, RuntimeError):  # sparse, bfloat16, with a gradient
                if value.is_contiguous():
                    return restore_tensor, (value.numpy(),)
        return NotImplemented


def restore_tensor(array: Any) -> Any:
    """Returns a tensor with PyTorch's alignment, on which the bits of a product may depend."""
    import torch

    return torch.from_numpy(array).clone()


def pack_batch(batch: Batch) -> bytes:
    content = io.BytesIO()
    try:
        BatchPickler(content, pickle.HIGHEST_PROTOCOL).dump(batch)
    except (pickle.PicklingError, TypeError, AttributeError) as error:
        raise Refused(
            f"collate returns a batch that cannot be passed to another process: {error}; "
            "want tensors, arrays and other values that pickle takes",
            "collate",
        ) from None
    return content.getvalue()


def unpack_batch(content: Any) -> Batch:
    batch: Batch = pickle.loads(content)
    return batch
