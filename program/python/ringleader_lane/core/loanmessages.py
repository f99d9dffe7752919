"""The messages with which a local run lends its loaders: see pyproc/loanrequests.go."""

from __future__ import annotations

from typing import TypedDict


class Sharing(TypedDict):
    """See pyproc.Sharing."""

    needs_job: bool
    is_exclusive: bool
    inputs: str
    names: str
    written: int


class CloneRequest(TypedDict):
    files: dict[str, str]
    is_guest: bool


class AdoptRequest(TypedDict):
    job: str
