"""The versions of Python and its libraries that are tested: see make test-versions."""

from __future__ import annotations

import re
import sys

# by module: the name, and the oldest and the newest minor version
TESTED = {
    "sys": ("Python", "3.10", "3.13"),
    "torch": ("PyTorch", "2.5", "2.16"),
    "numpy": ("NumPy", "1.26", "2.6"),
}


OF_TRAINERS = {
    "transformers": ("transformers", "4.57", "5.27"),
    "lightning": ("Lightning", "2.2", "2.6"),
    "pytorch_lightning": ("Lightning", "2.2", "2.6"),
}


def read_minor(version: str) -> list[int]:
    return [int(number) for number in re.findall(r"\d+", version)[:2]]


def note_untested(of_trainers: bool = False) -> list[str]:
    """Returns a note for each library of the program whose version lies outside of the range."""
    notes, advice = [], "the job still compares its gradients with those of plain autograd"
    if of_trainers:
        advice = "debug --compare checks the job against the trainer"
    for module, (name, oldest, newest) in (OF_TRAINERS if of_trainers else TESTED).items():
        found = getattr(sys.modules.get(module), "__version__", "")
        version = sys.version.split()[0] if module == "sys" else str(found)
        if version and not read_minor(oldest) <= read_minor(version) <= read_minor(newest):
            notes.append(
                f"how.python has {name} {version}, and Ringleader is tested with {oldest} to {newest}; "
                f"{advice}"
            )
    return notes


class Mends:
    """Records that workers of earlier versions refuse a trainer, or train it in another way."""

    def __init__(self, is_old: bool) -> None:
        self.is_old = is_old  # those of 0.7 may train this job, which an earlier version has opened
        self.applies, self.outdated = False, ""  # about 0.7: see mended in Description
        self.is_corrected = False  # version 0.6 computes other gradients
        self.may_differ = False  # its workers may train the job otherwise

    def add(self, outdated: str = "") -> None:
        self.applies, self.outdated = True, self.outdated or outdated
