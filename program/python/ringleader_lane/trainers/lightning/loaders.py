"""Gives the loaders of Lightning the samplers that several processes would have."""

from __future__ import annotations

from types import ModuleType
from typing import Any

from torch.utils import data

from ...core.messages import Plan
from ..batchdata import has_own_batches
from . import private


def spread_loader(library: ModuleType, trainer: Any, loader: Any, plan: Plan, given: Any) -> object:
    """Returns the training's loader of the first process, or a validation's with all examples.

    given has the arguments of the user's Trainer.
    """
    batches = getattr(loader, "batch_sampler", None)
    nproc = 0 if "sampler" in plan["waive"] else plan["nproc"]
    is_followed = batches is not None and trainer.training and has_own_batches(loader, plan)
    if nproc < 2 or not (is_followed or type(batches) is data.BatchSampler):
        return loader
    own: Any = loader.sampler if is_followed else loader.batch_sampler.sampler
    is_spread = isinstance(own, data.DistributedSampler)
    if trainer.training and not is_spread and given.get("use_distributed_sampler", True):
        own = private.spread_sampler(library, loader, trainer.overfit_batches, nproc)
    elif not trainer.training and type(own) is data.DistributedSampler:
        own = data.DistributedSampler(own.dataset, 1, 0, own.shuffle, own.seed)
    else:
        return loader
    return private.replace_sampler(library, loader, own)
