"""Finds hooks whose changes come too late for the gradient of their step."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from typing import Any

import torch

from ..core.objections import add_objection
from ..torch.tensors import hash_tensors, list_tensors
from .adapter import Adapter
from .attributes.owners import LAYER
from .attributes.values import describe_value
from .hooks.effects import describe_model


class EarlyChanges:
    """Finds changes by hooks that the trainer calls before the last backward pass of a step.

    The job calls them after it, so the gradient of that step does not follow such a change.
    """

    def __init__(self, adapter: Adapter, hooks: list[str]) -> None:
        self.adapter, self.hooks = adapter, hooks
        if hooks and adapter.hooks.merger.step_reads is None:
            adapter.hooks.merger.step_reads = adapter.probe_step(adapter.functions.step)[0]
            adapter.hooks.tracker.scan()
        self.before = self.describe() if hooks else None

    def describe(self) -> Any:
        merger, tracker = self.adapter.hooks.merger, self.adapter.hooks.tracker
        values = (
            tracker.read_value(key) for key in sorted((merger.step_reads or set()) - merger.written)
        )
        described = [describe_value(value, tracker.known) for value in values]
        settings = tracker.read_scalars(LAYER)
        return describe_model(self.adapter.network), described, settings

    def check(self) -> None:
        """Objects only to a trained weight. No step may use the others, such as an average."""
        if self.before is None or (now := self.describe()) == self.before:
            return
        tensors = list_tensors(self.adapter.network)[0].values()
        hashes = zip(tensors, self.before[0].hashes, now[0].hashes, strict=False)
        if any(t.grad is not None and old != new for t, old, new in hashes):
            remedy = "change the weights after the optimizer's step"
            add_objection("early-change", "trainer", self.explain("the model"), remedy)
        else:
            self.note("the model")

    def note(self, what: str) -> None:
        self.adapter.hooks.state.add_note(self.explain(what))

    def explain(self, what: str) -> str:
        return (
            f"trainer changes {what} in {' or '.join(self.hooks)}, before the last backward pass of "
            "a step; the job makes the change after it, so gradients differ from the trainer's"
        )

    @contextlib.contextmanager
    def watch_gradient(self) -> Iterator[None]:
        """Surrounds the hooks of a round that the step accumulates."""

        def list_gradients() -> list[torch.Tensor]:
            found = (p.grad for p in self.adapter.network.parameters() if self.hooks)
            return [gradient for gradient in found if gradient is not None]

        device = self.adapter.find_device()
        before = hash_tensors(list_gradients(), device) if self.hooks else []
        # A copy takes time and memory, so only the steps 1, 2, 4 and so on have one.
        is_compared = (self.adapter.functions.step + 1).bit_count() == 1
        copies = [(g, g.to("cpu", copy=True)) for g in list_gradients() if is_compared]
        yield
        if not self.hooks or hash_tensors(list_gradients(), device) == before:
            return
        if any(has_new_values(old, new.cpu()) for new, old in copies):
            remedy = "change the gradient in on_before_optimizer_step"
            add_objection("early-change", "trainer", self.explain("the gradient"), remedy)
        else:
            self.note("the gradient")


def has_new_values(old: torch.Tensor, new: torch.Tensor) -> bool:
    """Tells whether a change does more than mask. A masked sum is the sum of the masked terms."""
    is_dense = old.layout == new.layout == torch.strided
    return is_dense and bool(((new != old) & (new != 0) & old.isfinite()).any())
