"""Copies many tensors at once. A GPU needs a launch for each operator, and a wait for each copy."""

from __future__ import annotations

import itertools
import math
from collections.abc import Iterable, Sequence
from typing import Any

import numpy
import torch

CPU = torch.device("cpu")
ALIGNMENT = 16  # bytes of the widest element


def group_by_kind(kinds: Iterable[object]) -> Iterable[list[int]]:
    """Returns the places that have the same kind."""
    groups: dict[object, list[int]] = {}
    for i, kind in enumerate(kinds):
        groups.setdefault(kind, []).append(i)
    return groups.values()


def copy_tensors(targets: Sequence[torch.Tensor], sources: Sequence[torch.Tensor]) -> None:
    """Is copy_ for each pair, whose shapes are equal."""
    pairs = zip(targets, sources, strict=True)
    if targets and targets[0].device == CPU:
        for target, source in pairs:
            target.copy_(source)
        return
    # One pair with different layouts would cost each pair of its group a launch.
    kinds = ((t.dtype, s.dtype, t.is_cpu, s.is_cpu, t.stride() == s.stride()) for t, s in pairs)
    for group in group_by_kind(kinds):
        values = transfer_tensors([sources[i] for i in group], targets[group[0]].device)
        torch._foreach_copy_([targets[i] for i in group], values)


def clone_tensors(tensors: Sequence[torch.Tensor]) -> list[torch.Tensor]:
    clones = [torch.empty_like(t) for t in tensors]
    copy_tensors(clones, tensors)
    return clones


def view_bytes(dense: torch.Tensor) -> torch.Tensor:
    """Returns the memory of a tensor without gaps as uint8."""
    return dense.detach().as_strided([dense.numel()], [1]).view(torch.uint8)


def transfer_tensors(tensors: Sequence[torch.Tensor], device: torch.device) -> list[torch.Tensor]:
    """Returns tensors of one device on another one, contiguous and in one piece of memory.

    If they are on that device already, it returns them as they are.
    """
    if not tensors or tensors[0].device == device:
        return list(tensors)
    gap = tensors[0].new_empty(ALIGNMENT, dtype=torch.uint8)
    values = (t.detach().resolve_conj().resolve_neg().contiguous() for t in tensors)
    flat = list(map(view_bytes, values))
    parts = [part for t in flat for part in (t, gap[: -len(t) % ALIGNMENT])]
    starts = itertools.accumulate((len(t) + -len(t) % ALIGNMENT for t in flat), initial=0)
    moved = torch.cat(parts).to(device)
    pairs = zip(tensors, starts, strict=False)
    return [moved[at : at + t.nbytes].view(t.dtype).view(t.shape) for t, at in pairs]


def upload_numbers(memory: Any, dtype: str, device: torch.device) -> torch.Tensor:
    """Copies pageable memory, which CUDA has read when the call returns. It does not wait."""
    return torch.from_numpy(numpy.frombuffer(memory, dtype)).to(device, non_blocking=True)


def list_finite(tensors: Sequence[torch.Tensor]) -> list[bool]:
    """Tells which float tensors are surely finite. One with huge elements is not."""
    if not tensors or tensors[0].device == CPU:
        return [math.isfinite(t.detach().sum(dtype=torch.float32)) for t in tensors]
    groups = list(group_by_kind((t.dtype, t.is_cpu) for t in tensors))
    norms = []
    with torch.no_grad():
        for group in groups:
            values = [tensors[i] for i in group]
            if values[0].itemsize == 1:  # float8 has no norm
                values = [t.float() for t in values]
            norms.append(torch.stack(torch._foreach_norm(values)).isfinite().to(tensors[0].device))
    found = zip(itertools.chain(*groups), torch.cat(norms).tolist(), strict=True)
    return [is_finite for _, is_finite in sorted(found)]
