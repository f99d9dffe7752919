"""Finds the withheld environment variables that a program asks for, and keeps its GPU."""

from __future__ import annotations

import os
from typing import Any

from .comparing import object_to_variable
from .ownership import find_caller, is_beside
from .variables import gets_submitters_value, list_missing

VISIBLE = "CUDA_VISIBLE_DEVICES"


def watch_environment(withheld: list[str], file: str, has_gpu: bool) -> set[str]:
    """Returns a set that gets each withheld variable which code in the program's folder reads.

    With has_gpu, VISIBLE keeps its value, and the set gets it if the program tries to change it.
    A read of a variable that only the submitter had causes an objection.
    """
    asked = set()
    missing = list_missing().difference(withheld)

    class Watched(type(os.environ)):  # type: ignore[misc]
        was_cleared = False

        def __getitem__(self, name: str) -> Any:
            if name in withheld and is_beside(find_caller().path, file):
                asked.add(name)
            if name in missing and not gets_submitters_value(name):
                object_to_variable(name)
            return super().__getitem__(name)

        def __setitem__(self, name: str, value: str) -> None:
            missing.discard(name)
            if not has_gpu or name != VISIBLE:
                super().__setitem__(name, value)
            elif not self.was_cleared or value != self[name]:
                asked.add(VISIBLE)

        def clear(self) -> None:
            """Keeps VISIBLE. Accelerate clears the environment, and then puts it back."""
            self.was_cleared = True
            for name in [name for name in self if not has_gpu or name != VISIBLE]:
                del self[name]

        def __delitem__(self, name: str) -> None:
            if has_gpu and name == VISIBLE:
                asked.add(VISIBLE)
            else:
                super().__delitem__(name)

    def put_other(name: Any, value: Any) -> None:
        if os.fsdecode(name) == VISIBLE:
            asked.add(VISIBLE)
        else:
            put(name, value)

    if has_gpu:
        put, os.putenv = os.putenv, put_other
    if withheld or missing or has_gpu:
        os.environ.__class__ = Watched
    return asked
