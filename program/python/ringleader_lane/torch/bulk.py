"""Copies many tensors at once. A GPU needs a launch for each operator, and a wait for each copy."""

from __future__ import annotations

import itertools
import math
from collections.abc import Iterable, Sequence

import torch

CPU = torch.device("cpu")
ALIGNMENT = 16  # bytes of the widest element


def group_by_kind(*lists: Sequence[torch.Tensor]) -> Iterable[list[int]]:
    """Returns the places at which the lists have the same types and devices."""
    groups: dict[object, list[int]] = {}
    for i, tensors in enumerate(zip(*lists, strict=True)):
        groups.setdefault(tuple((t.dtype, t.device) for t in tensors), []).append(i)
    return groups.values()


def copy_tensors(targets: Sequence[torch.Tensor], sources: Sequence[torch.Tensor]) -> None:
    """Is copy_ for each pair, whose shapes are equal."""
    if targets and targets[0].device == CPU:
        for target, source in zip(targets, sources, strict=True):
            target.copy_(source)
        return
    for group in group_by_kind(targets, sources):
        values = transfer_tensors([sources[i] for i in group], targets[group[0]].device)
        torch._foreach_copy_([targets[i] for i in group], values)


def clone_tensors(tensors: Sequence[torch.Tensor]) -> list[torch.Tensor]:
    clones = [torch.empty_like(t) for t in tensors]
    copy_tensors(clones, tensors)
    return clones


def transfer_tensors(tensors: Sequence[torch.Tensor], device: torch.device) -> list[torch.Tensor]:
    """Returns tensors of one device on another one, contiguous and in one piece of memory.

    If they are on that device already, it returns them as they are.
    """
    if not tensors or tensors[0].device == device:
        return list(tensors)
    gap = tensors[0].new_empty(ALIGNMENT, dtype=torch.uint8)
    values = (t.detach().resolve_conj().resolve_neg().contiguous() for t in tensors)
    flat = [t.as_strided([t.numel()], [1]).view(torch.uint8) for t in values]
    parts = [part for t in flat for part in (t, gap[: -len(t) % ALIGNMENT])]
    starts = itertools.accumulate((len(t) + -len(t) % ALIGNMENT for t in flat), initial=0)
    moved = torch.cat(parts).to(device)
    pairs = zip(tensors, starts, strict=False)
    return [moved[at : at + t.nbytes].view(t.dtype).view(t.shape) for t, at in pairs]


def list_finite(tensors: Sequence[torch.Tensor]) -> list[bool]:
    """Tells which float tensors are surely finite. One with huge elements is not."""
    if not tensors or tensors[0].device == CPU:
        return [math.isfinite(t.detach().sum(dtype=torch.float32)) for t in tensors]
    norms: dict[int, torch.Tensor] = {}
    for group in group_by_kind(tensors):
        values = [tensors[i].detach() for i in group]
        if values[0].itemsize == 1:  # float8 has no norm
            values = [t.float() for t in values]
        norms.update(zip(group, torch._foreach_norm(values), strict=True))
    found = transfer_tensors([norms[i] for i in range(len(tensors))], CPU)
    return [math.isfinite(norm) for norm in found]
