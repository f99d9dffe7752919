"""Joins the state of a trainer's hooks with the parts that carry it."""

from __future__ import annotations

from ..attributes.constants import record_modules
from ..attributes.written import mark_loaded
from .checkpoints import CheckpointCodec
from .checks import UpdateChecks
from .host import Host
from .merger import UpdateMerger
from .recorder import ShardRecorder
from .state import HookState
from .stateless import Stateless
from .validations import Validations


class Hooks:
    def __init__(self, adapter: Host, is_full: bool) -> None:
        self.state = state = HookState(adapter, is_full)
        self.tracker = state.tracker
        self.stateless, self.checks = Stateless(state), UpdateChecks(state)
        self.recorder = ShardRecorder(state, self.stateless)
        self.merger = UpdateMerger(state, self.stateless, self.checks)
        self.validations = Validations(state, self.stateless)
        self.codec = CheckpointCodec(state)

    def begin(self) -> None:
        """Ends the loading. Each process has the present values, so no state needs them."""
        record_modules()
        self.tracker.begin()
        mark_loaded()
        self.stateless.begin()
