"""The batches of a batch sampler. For the job each is one example, so their sizes may vary."""

from __future__ import annotations

import itertools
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


def choose_rank(batches: Any, rank: int) -> object:
    """Is the Deal for a batch sampler that has a DistributedSampler."""
    if count_replicas(getattr(batches, "sampler", None)) > 1:
        batches.sampler.rank = rank
    return batches


class BatchData(EpochData):
    max_depth = 12  # it may hold others, which hold samplers
    is_prepared = False  # by Accelerate, so the batch sampler learns the epoch too

    def __init__(self, loader: Any, functions: Functions, processes: int, deal: Deal) -> None:
        super().__init__(loader.dataset, functions)
        self.sampler, self.processes, self.deal = loader.batch_sampler, processes, deal
        self.has_workers = loader.prefetch_factor is not None
        self.length = processes * len(deal(self.copy_sampler(self.sampler), processes - 1))

    def copy_sampler(self, value: object, depth: int = 0) -> Any:
        """Samplers that share a generator share its copy."""
        if not depth:
            self.copies: dict[int, object] = {}
        if id(value) not in self.copies:
            self.copies[id(value)] = super().copy_sampler(value, depth)
        return self.copies[id(value)]

    def draw_order(self, epoch: int) -> list[int]:
        before, order = self.hash_sampler(self.sampler), super().draw_order(epoch)
        if self.hash_sampler(self.sampler) != before:
            raise Refused(
                "trainer has a batch_sampler with a state that the job cannot copy, so a resume "
                "would get other batches; want its samplers and generators in attributes or lists",
                "trainer",
            )
        return order

    def read_examples(self, indices: list[Any]) -> list[object]:
        return [EpochData.read_examples(self, batch) for batch in indices]

    def tell_epoch(self, sampler: object, epoch: int) -> None:
        super().tell_epoch(getattr(sampler, "sampler", None), epoch)
        super().tell_epoch(sampler if self.is_prepared else None, epoch)

    def list_pass(self, sampler: object) -> list[Any]:
        copies, ranks = [self.copy_sampler(sampler) for _ in range(1, self.processes)], []
        count = self.length // self.processes + (self.is_prepared or self.has_workers)  # read ahead
        for rank, own in enumerate([sampler, *copies]):
            with keep_generators():
                ranks.append(list(map(list, itertools.islice(self.deal(own, rank), count))))
        if self.deal is choose_rank and ranks[0] in ranks[1:]:
            raise Refused(
                "trainer has a batch_sampler that gives each process the same batches; want one "
                "that iterates a DistributedSampler in its attribute sampler, or one process",
                "trainer",
            )
        return [batch for batches in zip(*ranks, strict=False) for batch in batches]
