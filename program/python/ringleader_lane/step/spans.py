"""Tells the worker during a backward pass which parts of a gradient of floats are complete.

Shards that are added to words have completion.py instead.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

from ..core.errors import Refused

if TYPE_CHECKING:
    import torch


class Spans:
    """The spans of a gradient, which the worker sums over the cluster as soon as it knows them."""

    def __init__(
        self, parameters: dict[str, torch.Tensor], sizes: list[int], tell: Callable[[int], None]
    ) -> None:
        """sizes has the number of parameters in each span. The first span has the last ones.

        The worker learns from the answer that the last span is complete, so nothing watches it.
        """
        self.sizes, self.tell = sizes[:-1], tell
        self.missing: list[int] = []  # by span: parameters without their gradient; empty: no watch
        self.bypassed: set[str] = set()
        self.counted: set[str] = set()  # in this pass, watched or not
        self.adds_twice = False  # a pass has, as with a reentrant checkpoint, so none is watched
        self.next = 0  # the first span that the worker does not know
        self.places: dict[str, int] = {}  # the span of each parameter that is watched
        names = reversed(parameters)
        for span, size in enumerate(self.sizes):
            for _ in range(size):
                name = next(names)
                self.places[name] = span
                parameters[name].register_post_accumulate_grad_hook(self.make_hook(name))

    def make_hook(self, name: str) -> Callable[[torch.Tensor], None]:
        return lambda _: None if name in self.bypassed else self.count_gradient(name)

    def watch(self, wanted: bool) -> None:
        """Begins or ends the watch of a backward pass."""
        self.missing, self.next = list(self.sizes) if wanted and not self.adds_twice else [], 0
        self.bypassed.clear()
        self.counted.clear()

    def count_bypassed(self, name: str) -> None:
        """Counts a gradient that has not gone to .grad. Only some PyTorches call the hook then."""
        self.bypassed.add(name)
        self.count_gradient(name)

    def count_gradient(self, name: str) -> None:
        span = self.places.get(name)
        if span is None:
            return
        if name in self.counted:
            self.adds_twice, self.missing = True, []
            if span < self.next:
                raise Refused(
                    f"loss adds to the gradient of {name} twice in a backward pass; "
                    "want use_reentrant=False in torch.utils.checkpoint",
                    "loss",
                )
        self.counted.add(name)
        if self.missing:
            self.missing[span] -= 1
        while self.next < len(self.missing) and self.missing[self.next] == 0:
            self.tell(self.next)
            self.next += 1
