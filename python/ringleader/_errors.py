"""An exception for each exit code of the command (docs/reference/exit-codes.md)."""


class Error(Exception):
    """The command has failed. The text is its message."""


class Failed(Error):
    """Exit code 1: the job has failed, or was cancelled."""


class UsageError(Error):
    """Exit code 2: an argument has a value that is not allowed."""


class InputError(Error):
    """Exit code 3: a job file, a program, a run or a token is missing or wrong."""


class Unreachable(Error):
    """Exit code 4: no coordinator or store answers, or a job has not ended within a timeout."""


BY_EXIT_CODE: dict[int, type[Error]] = {1: Failed, 2: UsageError, 3: InputError, 4: Unreachable}
