"""Runs a validation, and tells the caches of its batches from the changes of its hooks."""

from __future__ import annotations

from collections.abc import Callable

from ...core.seeds import seed_libraries
from ...usercode.world import hide_world
from ..attributes.draws import find_drawers, rewind_drawers
from .effects import describe_structure
from .state import HookState
from .stateless import Stateless


class Validations:
    def __init__(self, state: HookState, stateless: Stateless) -> None:
        self.state, self.adapter, self.tracker = state, state.adapter, state.tracker
        self.stateless = stateless
        self.before_batches: dict[str, object] = {}  # see describe_structure
        self.is_spoiled = False  # an evaluation has changed the state of this process

    def run_validation(
        self, step: int, validate: Callable[[], dict[str, float]]
    ) -> dict[str, float]:
        """Returns the numbers of a validation. Each one has the same random numbers."""
        functions = self.adapter.functions
        functions.restore_generators()
        functions.tell_validating(True)
        drawers = find_drawers(self.adapter.list_validation_data(), self.tracker)
        with hide_world(), rewind_drawers(drawers):
            numbers = (
                validate()
                if self.state.is_full
                else self.stateless.watch_validation(step, validate)
            )
        functions.tell_validating(False)
        seed_libraries(functions.seed ^ 2)
        self.state.validated = step, numbers
        return numbers

    def begin_batches(self) -> None:
        """Comes before the batches of a validation, and end_batches after them."""
        if self.tracker.owners:
            self.tracker.adopt_metrics(self.adapter.network.named_modules(prefix="model"))
            self.tracker.collect_changes()
            self.before_batches = self.state.structure and describe_structure(self.adapter)
            self.swap_hidden()

    def end_batches(self) -> None:
        if self.tracker.owners:
            self.swap_hidden()
            self.tracker.forget_caches(keeps_lists=self.state.is_full)
            now = describe_structure(self.adapter) if self.state.structure else {}
            for key in (key for key in now if now[key] != self.before_batches.get(key)):
                self.state.structure[key] = now[key]  # a forward pass may fill a cache

    def swap_hidden(self) -> None:
        for key, value in self.state.hidden.items():
            self.state.hidden[key] = self.tracker.read_value(key)
            self.tracker.write_value(key, value)
