"""The batches of a batch sampler. For the job each is one example, so their sizes may vary."""

from __future__ import annotations

import dataclasses
from collections.abc import Callable
from typing import Any

from torch.utils import data

from ..core.errors import Refused
from ..core.functions import Functions
from ..core.messages import Plan
from ..core.seeds import keep_generators
from .orders import EpochData, count_replicas

Deal = Callable[[Any, int], Any]  # makes the batch sampler of a rank, from a copy of the loader's


def has_own_batches(loader: data.DataLoader[object], plan: Plan) -> bool:
    is_own = type(loader.batch_sampler) not in (data.BatchSampler, type(None))
    return is_own and bool(plan["nproc"]) and "batch_sampler" not in plan["waive"]


def wrap_unbatched(loader: Any) -> Any:
    """Turns a DataLoader with batch_size=None into one whose batches are one of its items."""
    is_indexed = type(loader) is data.DataLoader and hasattr(loader.sampler, "__len__")
    if not is_indexed or loader.batch_sampler is not None:
        return loader
    same = {name: getattr(loader, name) for name in ("sampler", "num_workers", "worker_init_fn")}
    return data.DataLoader(loader.dataset, collate_fn=Unbatch(loader.collate_fn), **same)


@dataclasses.dataclass
class Unbatch:
    convert: Callable[[object], object]

    def __call__(self, items: list[object]) -> object:
        return self.convert(items[0])


def choose_rank(batches: Any, rank: int) -> object:
    """Is the Deal for a batch sampler that has a DistributedSampler."""
    if count_replicas(getattr(batches, "sampler", None)) > 1:
        batches.sampler.rank = rank
    return batches


class BatchData(EpochData):
    tells_epoch = False  # the library calls set_epoch of the batch sampler, not only of its sampler

    def __init__(self, loader: Any, functions: Functions, processes: int, deal: Deal) -> None:
        super().__init__(loader.dataset, functions)
        self.sampler, self.processes, self.deal = loader.batch_sampler, processes, deal
        self.length = processes * len(deal(self.copy_sampler(self.sampler), processes - 1))

    def read_examples(self, indices: list[Any]) -> list[object]:
        return [EpochData.read_examples(self, batch) for batch in indices]

    def tell_epoch(self, sampler: object, epoch: int) -> None:
        super().tell_epoch(getattr(sampler, "sampler", None), epoch)
        super().tell_epoch(sampler if self.tells_epoch else None, epoch)

    def list_pass(self, sampler: object) -> list[Any]:
        copies, ranks = [self.copy_sampler(sampler) for _ in range(1, self.processes)], []
        for rank, own in enumerate([sampler, *copies]):
            with keep_generators():
                drawn = zip(self.deal(own, rank), range(self.length), strict=False)
                ranks.append([list(batch) for batch, _ in drawn])
        if self.deal is choose_rank and ranks[0] in ranks[1:]:
            raise Refused(
                "trainer has a batch_sampler that gives each process the same batches; want one "
                "that iterates a DistributedSampler in its attribute sampler, or one process",
                "trainer",
            )
        return [batch for batches in zip(*ranks, strict=False) for batch in batches]
