"""Finds the environment variables that a program had at its submission, and that a worker lacks."""

from __future__ import annotations

import collections
import contextlib
import os
import sys
import traceback
from collections.abc import Iterator
from typing import Any

from ..core.patching import replace_attributes
from .ownership import PACKAGE, RELAYS, find_asker
from .stored import stored

INHERITED = dict(os.environ)  # before the program has set any
JOB_ID = "RINGLEADER_JOB_ID"  # only a worker's loader has this variable
reads = collections.Counter[str]()
has_same_defaults: dict[str, bool] = {}  # whether each default that was given is the value


@contextlib.contextmanager
def count_reads() -> Iterator[None]:
    """Counts how often the user's code asks for each variable."""
    plain = os.environ.encodekey

    def encode_name(name: str) -> Any:
        if name == JOB_ID or (name in INHERITED and find_asker().is_users_by_path()):
            reads[name] += 1
        if name in INHERITED and (default := find_default()) is not None:
            is_same = default == INHERITED[name]
            has_same_defaults[name] = has_same_defaults.get(name, True) and is_same
        return plain(name)

    with replace_attributes(os.environ, encodekey=encode_name):
        yield


def find_default() -> str | None:
    """Returns the text that the present call of os.environ gives for a missing variable."""
    for frame, _ in traceback.walk_stack(sys._getframe()):
        module = str(frame.f_globals.get("__name__"))
        if module not in RELAYS and module.partition(".")[0] != PACKAGE:
            break
        parameter = "value" if frame.f_code.co_name == "setdefault" else "default"
        if module in RELAYS and type(default := frame.f_locals.get(parameter)) is str:
            return default
    return None


def list_defaulted() -> list[str]:
    return sorted(name for name, is_same in has_same_defaults.items() if is_same)


def gets_submitters_value(name: str) -> bool:
    """Tells whether the present read of a missing variable has a default that equals its value."""
    is_defaulted = stored.is_loading and name in stored.index.get("defaulted", ())
    return is_defaulted and find_default() is not None


def count_copies() -> int:
    """Returns how often the user's code has read all variables."""
    return min((reads[name] for name in INHERITED.keys() & set(os.environ)), default=0)


def list_variables() -> list[str]:
    """Returns the variables that were read by name, and not just in a copy of them all."""
    copies = count_copies()
    return sorted(name for name in INHERITED if reads[name] > copies)


def has_asked_for_job() -> bool:
    """Tells whether the loading so far may have gone another way with the job's id."""
    return reads[JOB_ID] > 0 or count_copies() > 0


def list_missing() -> set[str]:
    return set(stored.index.get("variables", ())) - INHERITED.keys()
