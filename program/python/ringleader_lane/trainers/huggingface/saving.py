"""Tells which checkpoints a Trainer would leave, and which the job keeps: see ../saving.py."""

from __future__ import annotations

import math
from typing import TYPE_CHECKING

from ..saving import is_affordable, join_periods, keeps_period

if TYPE_CHECKING:
    from .base import HuggingFaceBase


def find_period(adapter: HuggingFaceBase, steps: int) -> int:
    """Returns the steps between two saves, or 0 if they have no period."""
    strategy, every = adapter.arguments.save_strategy, adapter.arguments.save_steps
    if strategy == "steps":
        return int(math.ceil(every * steps) if every < 1 else every)
    return adapter.batches.steps_per_epoch if strategy == "epoch" else 0


def list_left(adapter: HuggingFaceBase, steps: int, last: int) -> range:
    """Returns the steps before the last one whose checkpoints save_total_limit spares."""
    period, limit = find_period(adapter, steps), adapter.arguments.save_total_limit or 0
    saved = range(period, last, period) if period else range(0)
    return saved[max(0, len(saved) - limit + 1) :] if limit > 0 else saved


def leaves_earlier_best(adapter: HuggingFaceBase) -> bool:
    """Tells whether the Trainer saves each new best model, and keeps more than the last of them."""
    return bool(
        adapter.arguments.save_strategy == "best" and adapter.arguments.save_total_limit != 1
    )


def choose_keep_every(adapter: HuggingFaceBase, steps: int) -> int:
    if leaves_earlier_best(adapter):  # any validation may be a new best
        every = adapter.find_period() or steps
        return join_periods([every], steps) if is_affordable(adapter.network, steps // every) else 0
    left, period = list_left(adapter, steps, steps), find_period(adapter, steps)
    if not left:
        return 0
    if left[0] == period or is_affordable(adapter.network, steps // period):
        return join_periods([period], steps)
    # Its multiples would take too much space. Those of the newest one are at most the last step.
    return left[-1]


def note_saves(adapter: HuggingFaceBase) -> list[str]:
    """Names the checkpoints that a script's Trainer would leave, and a run does not."""
    steps, keep_every = adapter.steps, adapter.plan.get("keep_every", 0)
    period, left = find_period(adapter, steps), list(list_left(adapter, steps, steps))
    if leaves_earlier_best(adapter):
        period = adapter.find_period() or steps
        left = [period]
    if all(keeps_period(keep_every, step, steps) for step in left):
        return []
    return [
        "trainer would leave more checkpoints in output_dir than the job keeps; to get all, set "
        f"how.checkpoint.every and how.checkpoint.keep_every to {period}"
    ]
