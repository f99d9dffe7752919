"""The order of the examples in an epoch, if the trainer's sampler or data set has a say in it."""

from __future__ import annotations

import copy
import itertools
from collections.abc import Callable
from typing import Any

import torch
from torch.utils import data

from ..core.errors import Refused
from ..core.functions import Functions
from ..core.seeds import keep_generators, seed_libraries
from ..data.generators import OwnGenerators
from .attributes.audit import hash_value
from .attributes.owners import GENERATORS
from .attributes.values import ARRAYS, SCALARS, SEQUENCES


class EpochData:
    """A data set that learns the epoch, or that has the order of a sampler in each epoch."""

    max_depth = 3  # of the containers in a sampler that are copied

    def __init__(self, dataset: Any, functions: Functions) -> None:
        self.dataset, self.functions = dataset, functions
        self.generators = OwnGenerators(data=dataset)  # no shard's seed may decide an epoch's order
        self.set_epoch: Callable[[int], None] = lambda _: None
        self.sampler: Any = None  # None: the job has the order
        self.spread: Any = None  # a DistributedSampler, which deals the sampler's order
        self.size = 1  # of a batch
        self.length = len(dataset)
        self.order: tuple[int, list[int]] = -1, []  # an epoch, and its indices
        # A sampler that counts its passes: the hash of the first, a copy, and the copy's passes.
        self.advanced: tuple[int, object, int] | None = None

    def follow_sampler(self, batches: Any, wrapped: object, limit: int | None) -> None:
        """batches is a BatchSampler, and limit shortens an epoch. See find_wrapped_sampler."""
        self.sampler, self.size = batches.sampler, batches.batch_size
        self.length = len(self.sampler)
        if count_replicas(self.sampler) > 1:
            self.spread, self.length = self.sampler, self.length * self.sampler.num_replicas
            self.sampler = wrapped or range(len(self.spread.dataset))
        self.length = min(self.length, limit or self.length)

    def __len__(self) -> int:
        return self.length

    def __getitem__(self, index: int) -> object:
        return self.__getitems__([index])[0]

    def __getitems__(self, indices: list[int]) -> list[object]:
        epoch = self.functions.step // max(self.functions.steps_per_epoch, 1)
        self.set_epoch(epoch)
        if self.sampler is not None:
            if self.order[0] != epoch:
                self.order = epoch, self.draw_order(epoch)
            indices = [self.order[1][i] for i in indices]
        return self.generators.read_seeded(lambda: self.read_examples(indices))

    def read_examples(self, indices: list[Any]) -> list[object]:
        if getattr(self.dataset, "__getitems__", None):
            return list(self.dataset.__getitems__(indices))
        return [self.dataset[i] for i in indices]

    def draw_order(self, epoch: int) -> list[int]:
        """The order follows from the job's seed and the epoch, in any process.

        A copy draws it. If a pass changes the sampler, the copy makes those of earlier epochs first.
        """
        sampler = self.copy_sampler(self.sampler)
        order, has_changed = self.make_pass(sampler, epoch)
        if has_changed and epoch:
            first, passes = self.hash_sampler(self.sampler), 0
            if self.advanced and self.advanced[0] == first and self.advanced[2] <= epoch:
                _, sampler, passes = self.advanced
            else:
                sampler = self.copy_sampler(self.sampler)
            for earlier in range(passes, epoch + 1):
                order = self.make_pass(sampler, earlier)[0]
                self.functions.report_progress()
            self.advanced = first, sampler, epoch + 1
        order = (self.deal_order(order, epoch) if self.spread else order)[: self.length]
        if len(order) < self.length:
            raise Refused(
                f"trainer has a sampler that gives {len(order)} examples in epoch {epoch}; "
                f"want {self.length} in each, as its len() has said",
                "trainer",
            )
        return order

    def deal_order(self, order: list[int], epoch: int) -> list[int]:
        """Returns the batches of the processes, round by round."""
        own = self.spread
        positions: Any = range(len(order))
        dealer: Any = data.DistributedSampler(
            positions, own.num_replicas, 0, own.shuffle, own.seed, own.drop_last
        )
        # One pass has the places of all processes in turn.
        dealer.set_epoch(epoch)
        dealer.num_replicas, dealer.num_samples = 1, dealer.total_size
        places, processes = list(dealer), own.num_replicas
        rounds = range(0, len(places), full := processes * self.size)
        return [
            order[place]
            for at in rounds
            for rank in range(processes)
            for place in places[at + rank : at + full : processes]
        ]

    def make_pass(self, sampler: Any, epoch: int) -> tuple[list[int], bool]:
        """Also tells whether the pass has changed the sampler."""
        seed = self.functions.job_seed ^ (epoch + 1) << 8
        if isinstance(generator := getattr(sampler, "generator", None), torch.Generator):
            generator.manual_seed(seed)
        self.tell_epoch(sampler, epoch)
        before = self.hash_sampler(sampler)
        with keep_generators():
            seed_libraries(seed)
            order = self.list_pass(sampler)
        return order, self.hash_sampler(sampler) != before

    def list_pass(self, sampler: Any) -> list[Any]:
        return list(sampler if self.spread else itertools.islice(sampler, self.length))

    def tell_epoch(self, sampler: object, epoch: int) -> None:
        if hasattr(sampler, "set_epoch"):
            sampler.set_epoch(epoch)

    def is_samplers_own(self, value: object) -> bool:
        """Tells whether a pass may change an attribute of a sampler, unlike its data or a model."""
        is_plain = type(value) in (*SCALARS, *SEQUENCES, *ARRAYS, *GENERATORS)
        return value is not self.dataset and (is_plain or isinstance(value, (data.Sampler, dict)))

    def copy_sampler(self, value: object, depth: int = 0) -> Any:
        """Copies a sampler and its containers, down to lists of indices."""
        if (
            type(value) in SCALARS
            or depth > self.max_depth
            or (depth and not self.is_samplers_own(value))
        ):
            return value
        if type(value) is torch.Generator:
            return torch.Generator(value.device).set_state(value.get_state())
        if type(value) in (*ARRAYS, *GENERATORS):
            return copy.deepcopy(value)
        made = copy.copy(value)
        holder: Any = made if isinstance(made, (list, dict)) else getattr(made, "__dict__", {})
        keys = range(len(holder)) if isinstance(holder, list) else list(holder)
        for key in keys:
            holder[key] = self.copy_sampler(holder[key], depth + 1)
        return made

    def hash_sampler(self, sampler: object) -> int:
        attributes = getattr(sampler, "__dict__", {}).items()
        own = {n: x for n, x in attributes if self.is_samplers_own(x)}
        if isinstance(own.get("generator"), torch.Generator):  # each pass seeds it
            del own["generator"]
        return hash_value(own, [id(self.dataset)])


def count_replicas(sampler: object) -> int:
    return sampler.num_replicas if isinstance(sampler, data.DistributedSampler) else 1


def name_order(loader: Any) -> str:
    """Returns what.program.shuffle for a loader, or "" if only its sampler has its order."""
    sampler = getattr(loader.batch_sampler, "sampler", None)
    if type(sampler) is data.SequentialSampler:
        return "none"
    is_random = type(sampler) is data.RandomSampler and not sampler.replacement
    return "all" if is_random and len(sampler or ()) == len(loader.dataset) else ""
