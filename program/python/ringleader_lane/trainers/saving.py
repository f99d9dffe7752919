"""Decides which steps a job's store keeps for the checkpoints that its script's trainer saves.

The trainer writes nothing while the job trains. After the call, the script loads each step at which
the trainer would have saved, and lets it save then. how.checkpoint.keep_every keeps those steps.
"""

from __future__ import annotations

import math
from collections.abc import Iterable

import torch

# A trainer may need many steps only to choose a few of them, or to delete all but the newest. The
# job keeps them without being asked while they stay below these limits.
MAX_BYTES = 4 << 30
MAX_STEPS = 1000
BYTES_PER_PARAMETER = 12  # with two moments


def is_affordable(network: torch.nn.Module, checkpoints: int) -> bool:
    trained = (p for p in network.parameters() if p.requires_grad)
    size = sum(p.numel() for p in trained if not torch.nn.parameter.is_lazy(p))
    return checkpoints <= MAX_STEPS and checkpoints * size * BYTES_PER_PARAMETER <= MAX_BYTES


def join_periods(periods: Iterable[int], steps: int) -> int:
    """Returns the keep_every for the multiples of some periods. The last step is always kept."""
    return math.gcd(*(period for period in periods if period < steps))


def keeps_period(keep_every: int, period: int, steps: int) -> bool:
    return period >= steps or (keep_every > 0 and period % keep_every == 0)
