"""Finds the environment variables that a program had at its submission, and that a worker lacks."""

from __future__ import annotations

import collections
import contextlib
import os
from collections.abc import Iterator
from typing import Any

from ..core.patching import replace_attributes
from .ownership import find_asker
from .stored import stored

INHERITED = frozenset(os.environ)  # before the program has set any
JOB_ID = "RINGLEADER_JOB_ID"  # only a worker's loader has this variable
reads = collections.Counter[str]()


@contextlib.contextmanager
def count_reads() -> Iterator[None]:
    """Counts how often the user's code asks for each variable."""
    plain = os.environ.encodekey

    def encode_name(name: str) -> Any:
        if name == JOB_ID or (name in INHERITED and find_asker().is_users_by_path()):
            reads[name] += 1
        return plain(name)

    with replace_attributes(os.environ, encodekey=encode_name):
        yield


def count_copies() -> int:
    """Returns how often the user's code has read all variables."""
    return min((reads[name] for name in INHERITED & set(os.environ)), default=0)


def list_variables() -> list[str]:
    """Returns the variables that were read by name, and not just in a copy of them all."""
    copies = count_copies()
    return sorted(name for name in INHERITED if reads[name] > copies)


def has_asked_for_job() -> bool:
    """Tells whether the loading so far may have gone another way with the job's id."""
    return reads[JOB_ID] > 0 or count_copies() > 0


def list_missing() -> set[str]:
    return set(stored.index.get("variables", ())) - INHERITED
