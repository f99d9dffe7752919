"""Collects what a trainer asks for and its job would not do."""

from __future__ import annotations

import inspect
from collections.abc import Collection, Iterator
from types import MethodType
from typing import TYPE_CHECKING, cast

from torch.utils import data

from ..core.messages import Plan
from ..core.objections import Objected, Objection, make_objection, take_objections
from .batchdata import has_own_batches
from .hooks.batches import Batches
from .orders import count_replicas, name_order

if TYPE_CHECKING:
    from torch.utils.data import DataLoader

EACH_EPOCH = -1  # as what.validate.every
DERIVE = "job init --from-trainer writes the trainer's own fields"


class Unsupported:
    """Compares a trainer with its job, and objects to its arguments, hooks and callbacks by name.

    Unlike the other waivers, that of such a name changes what the job calls. So the opening cannot
    continue without it, and a run that has begun cannot add it.
    """

    def __init__(self, plan: Plan) -> None:
        self.plan = plan
        self.steps = self.steps_per_epoch = 0  # of the job; 0 until its data is open
        self.found: dict[str, Objection] = {}
        self.notes: list[str] = []

    def is_waived(self, name: str) -> bool:
        return name in self.plan["waive"]

    def add(self, name: str, reason: str, waiver: str = "the job ignores it") -> None:
        """waiver says what happens if the job waives the name."""
        if not self.is_waived(name):
            self.found[name] = make_objection(
                name,
                "trainer",
                f"trainer has {name} ({reason})",
                f"change that; if it is waived, {waiver}",
            )

    def add_difference(self, name: str, reason: str, waiver: str) -> None:
        """Is add for a job that was derived from its trainer. Other jobs get a note."""
        if self.plan["nproc"]:
            self.add(name, reason, waiver)
        elif not self.is_waived(name):
            self.notes.append(f"trainer has {name} ({reason}); {waiver}; {DERIVE}")

    def refuse(self) -> None:
        """Raises one error that has all objections, if there are any."""
        if self.found:
            raise Objected([*self.found.values(), *take_objections()])

    def mute_waived(self, value: object, base: type, called: Collection[str]) -> list[str]:
        """Takes the waived methods from an object, unless they are among those that are always
        called. Returns the other methods that it overrides.
        """
        left = []
        for name in list_overridden(value, base):
            original = inspect.getattr_static(base, name)
            if self.is_waived(name) and name not in called and inspect.isfunction(original):
                vars(value)[name] = MethodType(original, value)
            else:
                left.append(name)
        return left

    def check_steps(self, name: str, steps: int) -> None:
        if steps != self.steps:
            epochs, rest = divmod(steps, self.steps_per_epoch)
            want = f"what.steps: {steps}" if rest or not epochs else f"what.epochs: {epochs}"
            reason = f"{steps} steps, and the job has {self.steps}; want {want}"
            self.add(name, reason, "training and schedules have the job's length")

    def check_batches(self, name: str, batches: Batches) -> None:
        shards, own = batches.accumulated * batches.processes, self.plan["batch"]
        want = f"want what.shards: {shards} and what.examples_per_shard: {batches.size}"
        if shards * batches.size != own:
            reason = f"{shards * batches.size} examples a step, and the job has {own}; {want}"
            self.add(name, reason, "a step has the job's examples")
        elif batches.is_cut():
            self.add_difference(
                name,
                f"batches of {batches.size}, and a shard has {own // self.plan['shards']}; {want}",
                "a loss or a layer that compares examples sees only its shard",
            )
        elif not batches.is_even() and not batches.has_trainers_sizes():
            self.add_difference(
                "drop_last",
                f"a short step ends each epoch; want what.program.nproc: {batches.processes}",
                "the job cuts an epoch in another way",
            )

    def check_loader(
        self, loader: DataLoader[object], follows_sampler: bool, wrapped: object
    ) -> None:
        """The job takes dataset and collate_fn from a DataLoader, and does not iterate it."""
        for name in list_overridden(loader, data.DataLoader):
            self.add(name, f"a method of {type(loader).__name__} that the job does not call")
        if type(loader).__iter__ is not data.DataLoader.__iter__:
            self.add("__iter__", f"the job does not iterate a {type(loader).__name__}")
        batches = cast(data.BatchSampler, loader.batch_sampler)
        own_order = "the job draws the examples"
        is_whole = has_own_batches(loader, self.plan)
        if type(batches) is not data.BatchSampler and not is_whole:
            reason = f"a {type(batches).__name__}; want what.program.nproc: {DERIVE}"
            self.add("batch_sampler", reason, own_order)
            return
        if not is_whole and batches.drop_last != self.plan["drop_last"]:
            reason = f"want what.program.drop_last: {str(batches.drop_last).lower()}"
            self.add("drop_last", reason, "an epoch ends as the job says")
        if follows_sampler:
            self.check_replicas(getattr(batches, "sampler", None), wrapped)
        want, shuffle = "none" if follows_sampler else name_order(loader), self.plan["shuffle"]
        if not want:
            kind = type(batches.sampler).__name__
            self.add("sampler", f"a {kind}; want what.program.nproc: {DERIVE}", own_order)
        elif (want == "none") != (shuffle == "none"):
            order = "read in order" if want == "none" else "shuffled"
            self.add(
                "shuffle", f"the data is {order}; want what.program.shuffle: {want}", own_order
            )
        elif shuffle == "blocks" or (shuffle not in ("all", "none") and self.plan["shards"] > 1):
            self.add_difference(
                "shuffle",
                "each batch is a sample of all data; want what.program.shuffle: all",
                "a shard has neighbouring examples",
            )

    def check_replicas(self, sampler: object, wrapped: object) -> None:
        replicas, kind = count_replicas(sampler), type(sampler)
        is_plain = kind is data.DistributedSampler or wrapped is not None
        if replicas > 1 and not (is_plain and replicas == self.plan["nproc"]):
            want = f"want PyTorch's DistributedSampler for {self.plan['nproc']}, or none"
            reason = f"a {kind.__name__} for {replicas} processes; {want}"
            self.add("sampler", reason, "the job draws the examples")

    def validates_every(self, period: int | None) -> bool:
        """period has the steps between the trainer's validations; None: they vary."""
        every = self.plan["validate"]
        return period == (self.steps_per_epoch if every == EACH_EPOCH else every)


def explain_kept_batches(attributes: str) -> str:
    return (
        f"keeps batches between its training steps, through {attributes}, and the shards of a job "
        "cannot hand a batch to each other; expected a step that trains only on its own batch"
    )


def list_overridden(value: object, base: type) -> Iterator[str]:
    """Yields the methods of a base class that a subclass or the object itself has replaced."""
    for name in dir(base):
        original = inspect.getattr_static(base, name)
        own = inspect.getattr_static(value, name)
        is_method = inspect.isfunction(getattr(original, "__func__", original))
        is_replaced = own is not original and not (
            type(own) is MethodType and own.__func__ is original
        )
        if is_method and is_replaced and not name.startswith("__"):
            yield name
