"""Keeps the state of hooks equal to that of older workers, while a gang has one of them.

Up to version 0.10, a library's constant is stored as a lost value, and hooks get only numbers from
a training step. Members that did more would disagree with such a worker, which fails the job.
"""

from __future__ import annotations

from collections.abc import Callable

from ...core.patching import replace_attributes
from ..attributes.codec import explain_lost
from ..attributes.constants import Constants
from ..attributes.placeholders import Placeholder
from .state import HookState


def follow_gang(state: HookState, is_plain: bool, has_own_state: Callable[[str], bool]) -> None:
    """Comes before each update. has_own_state tells whether an owner restores its attributes."""
    if is_plain == state.has_plain_values:
        return
    tracker = state.tracker
    lost = tracker.list_lost(key for key in tracker.kept if not has_own_state(key.owner))
    state.has_plain_values = is_plain
    Constants.is_hidden = is_plain
    # A member that has copied the state lacks these values, so no member may begin to store them.
    for key in set(lost).difference(tracker.list_lost(lost)):
        tracker.write_value(key, Placeholder(explain_lost(key.describe())))
    # Each constant now has a different description, which is no change by a hook.
    with replace_attributes(tracker, noticed=set()):
        tracker.scan()
