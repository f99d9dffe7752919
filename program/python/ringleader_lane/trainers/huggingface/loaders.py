"""The training's loader of a transformers.Trainer, and how Accelerate would deal its batches."""

from __future__ import annotations

from typing import Any

from accelerate.data_loader import BatchSamplerShard
from transformers import Trainer

from ...core.errors import Refused
from ...core.functions import Functions
from ...core.patching import replace_attributes
from ..batchdata import BatchData, choose_rank


def open_loader(trainer: Trainer) -> tuple[Any, bool]:
    """Returns the loader as the Trainer makes it, and whether it gives that to Accelerate."""
    prepared = []

    def keep(loader: object, **_: object) -> object:
        prepared.append(loader)
        return loader

    with replace_attributes(trainer.accelerator, prepare=keep, prepare_data_loader=keep):
        return trainer.get_train_dataloader(), bool(prepared)


def deal_batches(
    trainer: Trainer, loader: Any, functions: Functions, processes: int, is_prepared: bool
) -> BatchData:
    is_even, is_dealt = trainer.accelerator.even_batches, is_prepared and processes > 1
    own = loader.batch_sampler
    if is_dealt and any(hasattr(x, "rank") for x in (own, getattr(own, "sampler", None))):
        text = (
            f"a {type(own).__name__} as its batch_sampler, which has only the batches of one rank"
        )
        raise Refused(f"trainer has {text}; want one with all batches, or one process", "trainer")

    def deal(batches: object, rank: int) -> object:
        return BatchSamplerShard(batches, processes, rank, even_batches=is_even)

    data = BatchData(loader, functions, processes, deal if is_dealt else choose_rank)
    data.is_prepared = is_prepared
    return data
