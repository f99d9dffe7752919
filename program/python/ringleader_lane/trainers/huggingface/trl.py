"""Tells which trainers of TRL a job refuses, and which no test compares with torchrun."""

from __future__ import annotations

from typing import TYPE_CHECKING

from ...core.errors import Refused
from ..unsupported import explain_kept_batches
from . import private

if TYPE_CHECKING:
    from transformers import Trainer

# See judged/test_trl.py. Copies in trl.experimental may have the same names.
COMPARED = tuple(
    f"trl.trainer.{name.lower()}_trainer.{name}Trainer" for name in ("SFT", "DPO", "KTO", "Reward")
)


def check_trl(trainer: Trainer, processes: int) -> list[str]:
    """Returns notes, or raises Refused."""
    bases = [kind for kind in type(trainer).__mro__ if kind.__module__.partition(".")[0] == "trl"]
    if not bases:
        return []
    name = bases[0].__name__
    if private.KEPT_BATCHES in vars(trainer):
        reason = explain_kept_batches(f"trainer.{private.KEPT_BATCHES}")
        raise Refused(f"trainer is TRL's {name}, which generates batches; it {reason}", "trainer")
    if processes == 1 or f"{bases[0].__module__}.{name}" in COMPARED:
        return []
    return [
        f"trainer is TRL's {name}, which Ringleader has not compared with torchrun; TRL sees "
        f"world_size 1, not {processes}, so its batches or its loss may differ; debug --compare "
        "checks that"
    ]


def list_tallies(trainer: Trainer) -> list[str]:
    """Returns the attributes that each step adds to for the logs. A subclass may use them too."""
    kind = type(trainer)
    return [private.TOKEN_TALLY] if f"{kind.__module__}.{kind.__name__}" in COMPARED else []
