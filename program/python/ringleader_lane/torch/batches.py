"""Batches of a data set that consists of tensors, without a call for each example."""

from __future__ import annotations

from typing import Any

import numpy
import torch
from torch.utils.data import Subset, TensorDataset

SELECTABLE = frozenset(
    (
        *(torch.float64, torch.float32, torch.float16, torch.bfloat16),
        *(torch.int64, torch.int32, torch.int16, torch.int8, torch.uint8, torch.bool),
    )
)


def select_batch(data: Any, indices: Any) -> Any:
    """Returns what default_collate makes of these examples, or None for any other data set.

    Subclasses may transform their examples, so only PyTorch's own classes count.
    """
    if type(data) is Subset and type(data.indices) in (list, range):
        return select_batch(data.dataset, [data.indices[i] for i in indices])
    tensors = data.tensors if type(data) is TensorDataset else (data,)
    if not tensors or not all(map(is_plain, tensors)):
        return None
    if (
        set(map(type, indices)) != {int}
        or not 0 <= min(indices) <= max(indices) < tensors[0].shape[0]
    ):
        return None  # for the usual error
    places = torch.from_numpy(numpy.array(indices, numpy.int64))
    columns = [t.index_select(0, places) for t in tensors]
    return columns if type(data) is TensorDataset else columns[0]


def is_plain(t: Any) -> bool:
    """Tells whether a stack of the rows of t has contiguous rows. Images may keep channels last."""
    if type(t) is not torch.Tensor or t.layout != torch.strided or t.is_nested:
        return False
    is_simple = t.dtype in SELECTABLE and not t.requires_grad and not t.is_neg()
    return is_simple and t.ndim > 0 and (t.ndim < 4 or t.stride() == contiguous_strides(t.shape))


def contiguous_strides(shape: torch.Size) -> tuple[int, ...]:
    return tuple(shape[i + 1 :].numel() for i in range(len(shape)))
