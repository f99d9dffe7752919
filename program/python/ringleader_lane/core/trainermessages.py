"""The messages that only concern programs with a trainer: see messages.py."""

from __future__ import annotations

from typing import TypedDict

from .messages import OpenRequest
from .objections import Objection


class ReferenceShard(TypedDict):
    seed: int
    indices: list[int]


class ReferenceRequest(OpenRequest):
    """See ReferenceRequest in pyproc/requests.go."""

    examples: int
    steps: int
    steps_per_epoch: int
    until: int
    batches: list[list[ReferenceShard]]
    epoch_end: list[ReferenceShard]


class ForeseeRequest(TypedDict):
    step: int


class Foreseen(TypedDict):
    validates: bool  # the step's update will, unless a hook decides otherwise


class BlankRequest(TypedDict):
    names: list[str] | None
    attributes: list[str] | None


class FolderRequest(TypedDict):
    """See trainers/attributes/written.py."""

    folder: str


class Measured(TypedDict):
    objections: list[Objection]
    measured: list[str]  # the stacks of the sites that need no other note


class SettleRequest(TypedDict):
    stacks: list[str]


class ValidationCycle(TypedDict):
    """See ValidationCycle in validation.go."""

    length: int
    steps: list[int]
