"""An exception for each exit code of the command (docs/reference/exit-codes.md)."""

from collections.abc import Iterable
from typing import TypedDict


class Objection(TypedDict):
    """A reason why a result would be wrong (docs/reference/objections.md)."""

    name: str  # what a waiver names
    reason: str
    remedy: str


class Error(Exception):
    """The command has failed. The text is its message.

    Attributes:
        objections: those that have stopped the command, if any.
    """

    def __init__(self, message: str = "", objections: Iterable[Objection] = ()) -> None:
        super().__init__(message)
        self.objections = list(objections)


class Failed(Error):
    """Exit code 1: the job has failed, or was cancelled."""


class UsageError(Error):
    """Exit code 2: an argument has a value that is not allowed."""


class InputError(Error):
    """Exit code 3: a job file, a program, a run or a token is missing or wrong."""


class Unreachable(Error):
    """Exit code 4: no coordinator or store answers, or a job has not ended within a timeout."""


BY_EXIT_CODE: dict[int, type[Error]] = {1: Failed, 2: UsageError, 3: InputError, 4: Unreachable}
