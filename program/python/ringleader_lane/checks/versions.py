"""The versions of Python and its libraries that are tested: see make test-versions."""

from __future__ import annotations

import re
import sys

# by module: the name, and the oldest and the newest minor version
TESTED = {
    "sys": ("Python", "3.10", "3.13"),
    "torch": ("PyTorch", "2.5", "2.14"),
    "numpy": ("NumPy", "1.26", "2.5"),
}


def read_minor(version: str) -> list[int]:
    return [int(number) for number in re.findall(r"\d+", version)[:2]]


def note_untested() -> list[str]:
    """Returns a note for each library of the program whose version lies outside of the range."""
    notes = []
    for module, (name, oldest, newest) in TESTED.items():
        found = getattr(sys.modules.get(module), "__version__", "")
        version = sys.version.split()[0] if module == "sys" else str(found)
        if version and not read_minor(oldest) <= read_minor(version) <= read_minor(newest):
            notes.append(
                f"how.python has {name} {version}, and Ringleader is tested with {oldest} to {newest}; "
                "the job still compares its gradients with those of plain autograd"
            )
    return notes
