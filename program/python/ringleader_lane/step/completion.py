"""Finds during a backward pass the parameters whose gradients are complete, in any order."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from typing import TYPE_CHECKING, Any, Protocol

from .words import OneByOne

if TYPE_CHECKING:
    import torch


class Sender(Protocol):
    """Takes complete gradients to the worker during one backward pass."""

    def mark(self, name: str) -> object:
        """Returns a value that changes with the gradient of a parameter."""

    def find_written(self, unused: list[str]) -> list[str]:
        """Returns those parameters outside of the graph that have a gradient which mark misses."""

    def send(self, name: str) -> None:
        """Takes a parameter whose gradient is complete."""


class Habits:
    """What the backward passes of a process have shown. A pass that learns sends nothing."""

    def __init__(self) -> None:
        self.must_learn = True
        self.changing: set[str] = set()  # their gradients change after autograd has written them
        self.skips_some = False  # a pass has left a parameter without a gradient
        # False: a gradient has come from outside of the graph, as from a reentrant checkpoint
        self.trusts_graph = True


class Completion:
    """Follows one backward pass.

    A gradient is complete when autograd has accumulated it, and from the start if its parameter is
    frozen or not in the graph. Nothing keeps a program from changing it later, so check compares.
    """

    def __init__(self, habits: Habits, sender: Sender) -> None:
        self.habits, self.sender, self.learns = habits, sender, habits.must_learn
        self.marks: dict[str, object] = {}  # of the complete gradients
        self.waiting: set[str] = set()  # for autograd
        self.unused: set[str] = set()  # not in the graph
        self.has_hidden_use = False  # one of unused has got a gradient

    @contextmanager
    def watch(
        self, parameters: dict[str, torch.Tensor], roots: Sequence[torch.Tensor]
    ) -> Iterator[None]:
        """Surrounds the backward pass from some roots."""
        habits = self.habits
        self.waiting = {name for name, p in parameters.items() if p.requires_grad}
        with ExitStack() as hooks:
            for name in self.waiting:
                hook = self.make_hook(name)
                hooks.enter_context(parameters[name].register_post_accumulate_grad_hook(hook))
            # The search takes time, which most programs need not spend in each step.
            if habits.trusts_graph and (self.learns or habits.skips_some):
                reached = find_leaves(roots)
                self.unused = {name for name in self.waiting if id(parameters[name]) not in reached}
                self.waiting -= self.unused
            for name in (name for name in parameters if name not in self.waiting):
                self.complete(name)
            yield

    def make_hook(self, name: str) -> Callable[[torch.Tensor], None]:
        return lambda _: self.count_gradient(name)

    def count_gradient(self, name: str) -> None:
        """Follows an accumulation of autograd. A further call for the same one does nothing."""
        if name in self.unused:
            self.unused.remove(name)
            self.has_hidden_use, self.marks[name] = True, self.sender.mark(name)
        elif name in self.waiting:
            self.waiting.remove(name)
            self.complete(name)

    def complete(self, name: str) -> None:
        if name not in self.habits.changing:
            self.marks[name] = self.sender.mark(name)
            if not self.learns:
                self.sender.send(name)

    def check(self) -> None:
        """Ends the shard. Raises OneByOne if a gradient has changed that may have been sent."""
        habits = self.habits
        changed = {name for name, mark in self.marks.items() if self.sender.mark(name) != mark}
        changed.update(self.sender.find_written(sorted(self.unused - habits.changing)))
        habits.skips_some |= bool(self.unused or self.waiting)
        habits.trusts_graph &= not self.has_hidden_use
        # After a surprise, none is sent early again: each further one would cost a step.
        habits.changing.update(self.marks if changed and not self.learns else changed)
        habits.must_learn = not self.learns and (bool(changed) or self.has_hidden_use)
        if habits.must_learn:
            raise OneByOne("the program changes a gradient that its backward pass had completed")


def find_leaves(roots: Sequence[torch.Tensor]) -> set[int]:
    """Returns the ids of the tensors whose gradients the graph of some roots accumulates."""
    leaves = {id(root) for root in roots}
    unvisited: list[Any] = [root.grad_fn for root in roots if root.grad_fn is not None]
    known = set(unvisited)
    while unvisited:
        node = unvisited.pop()
        leaves.add(id(getattr(node, "variable", None)))
        for child, _ in node.next_functions:
            if child is not None and child not in known:
                known.add(child)
                unvisited.append(child)
    return leaves
