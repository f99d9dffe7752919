"""Gives the loaders of Lightning the samplers that several processes would have."""

from __future__ import annotations

from types import ModuleType
from typing import Any

from torch.utils import data

from . import private


def spread_loader(
    library: ModuleType, trainer: Any, loader: object, nproc: int, given: Any
) -> object:
    """Returns the training's loader of the first process, or a validation's with all examples.

    given has the arguments of the user's Trainer.
    """
    batches = getattr(loader, "batch_sampler", None)
    if nproc < 2 or type(batches) is not data.BatchSampler:
        return loader
    own: Any = batches.sampler
    is_spread = isinstance(own, data.DistributedSampler)
    if trainer.training and not is_spread and given.get("use_distributed_sampler", True):
        own = private.spread_sampler(library, loader, trainer.overfit_batches, nproc)
    elif not trainer.training and type(own) is data.DistributedSampler:
        own = data.DistributedSampler(own.dataset, 1, 0, own.shuffle, own.seed)
    else:
        return loader
    return private.replace_sampler(library, loader, own)
