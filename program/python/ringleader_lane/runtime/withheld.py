"""Finds the withheld environment variables that a program asks for."""

from __future__ import annotations

import os
import sys
from typing import Any


def watch_environment(withheld: list[str], file: str) -> set[str]:
    """Returns a set that gets each withheld variable which code in the program's folder reads."""
    folder, asked = os.path.dirname(file) + os.sep, set()

    class Watched(type(os.environ)):  # type: ignore[misc]
        def __getitem__(self, name: str) -> Any:
            if name in withheld:
                frame: Any = sys._getframe(1)
                while frame.f_globals.get("__name__") in ("os", "collections.abc"):
                    frame = frame.f_back
                path = frame.f_code.co_filename
                if path.startswith(folder) and "site-packages" not in path:
                    asked.add(name)
            return super().__getitem__(name)

    if withheld:
        os.environ.__class__ = Watched
    return asked
