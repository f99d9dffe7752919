"""Finds the loaded tensors that required a gradient when they were stored, such as p.clone().

A checkpoint has such a tensor once for each place that refers to it, and any other tensor only
once. It does not say which is which, but a loaded state must be stored in the same way again.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping

import torch


def copy_containers(value: object) -> object:
    if isinstance(value, Mapping):
        return {key: copy_containers(part) for key, part in value.items()}
    return list(map(copy_containers, value)) if isinstance(value, (list, tuple)) else value


def pair_tensors(present: object, loaded: object) -> Iterator[tuple[torch.Tensor, torch.Tensor]]:
    """Yields the tensors that two results of state_dict have in the same place."""
    if isinstance(present, torch.Tensor) and isinstance(loaded, torch.Tensor):
        yield present, loaded
    elif isinstance(present, Mapping) and isinstance(loaded, Mapping):
        for key in present.keys() & loaded.keys():
            yield from pair_tensors(present[key], loaded[key])
    elif isinstance(present, (list, tuple)) and isinstance(loaded, (list, tuple)):
        for parts in zip(present, loaded, strict=False):
            yield from pair_tensors(*parts)


def find_first_clones(first: object, loaded: object, of_attributes: set[int]) -> list[torch.Tensor]:
    """Returns the tensors that replace clones which no hook has touched since the beginning.

    first is from before the loading. of_attributes has the ids of the arrays of changed attributes.
    """
    pairs = pair_tensors(first, loaded)
    return [new for old, new in pairs if old.requires_grad and id(new) not in of_attributes]


def find_later_clones(now: object, loaded: object, of_attributes: set[int]) -> list[torch.Tensor]:
    """Returns the tensors of attributes of which a state_dict had a second copy.

    now is from after the loading.
    """
    pairs = pair_tensors(now, loaded)
    return [own for own, copy in pairs if own is not copy and id(own) in of_attributes]
