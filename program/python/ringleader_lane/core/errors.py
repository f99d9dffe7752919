"""The errors of a program, and their places in its file."""

from __future__ import annotations

import inspect
import os
import sys
import traceback
from collections.abc import Sequence
from types import TracebackType
from typing import Any

from .outages import is_outage

MODULE = "ringleader_program"  # the name of the program's module


class Code:
    """Where the program's modules lie. The opening of the program sets it."""

    file = ""  # of the program
    folder = ""  # empty: the program has only its file
    is_project = False  # the folder is what.program.project
    called = ""  # the function that this process has called last


class Refused(Exception):
    """The program cannot be trained. The text says why, and what is wanted."""

    def __init__(
        self, text: str, function: str = "", local: bool = False, line: int | None = None
    ) -> None:
        """function is the name of the program's function with which the text begins.

        local: another machine may not refuse the program. line: the line to blame, if it is not the
        first of the function.
        """
        super().__init__(text)
        self.function, self.local, self.line = function, local, line


class NotFinite(Refused):
    """A number is NaN or infinite. Unlike other refusals, this may be the fault of a GPU."""


class ExampleError(Exception):
    """The data set or collate has raised an error. which names the examples."""

    def __init__(self, which: str, cause: Exception, activity: str = "reading") -> None:
        super().__init__(which)
        self.which, self.cause, self.activity = which, cause, activity


def list_some(values: Sequence[Any]) -> str:
    return ", ".join(map(str, values[:8])) + (", ..." if values[8:] else "")


def advise_step(function: str) -> str:
    return f"for the number of the step, give {function} a parameter named step"


def refuse_global(function: str, name: str) -> Refused:
    return Refused(
        f"{function} or the data set changes the global variable {name}, so the result "
        "would depend on the order of the shards; want functions that change no globals; "
        f"{advise_step(function)}",
        function,
    )


def refuse_state(function: str) -> Refused:
    return Refused(
        f"{function} gives another gradient in a new process, so the result would depend on the "
        "number of workers; want no counter, queue or own generator of random numbers that the "
        f"model, the data set or a global keeps from call to call; {advise_step(function)}",
        function,
    )


USE_LESS_MEMORY = "lower what.examples_per_shard, or --lanes of the worker"
DO_NOT_EXIT = "the program must not end its process"


class GPUMemory:
    """What the job keeps on the GPU. The opening of the program sets it."""

    has_moments = False  # how.update: device


def advise_gpu_memory() -> str:
    if not GPUMemory.has_moments:
        return USE_LESS_MEMORY
    return (
        "set how.update: host, which frees up to 12 bytes for each parameter and gives the same "
        f"weights, or {USE_LESS_MEMORY}"
    )


def lacks_memory(error: BaseException) -> bool:
    # PyTorch raises a RuntimeError, also if a GPU has no memory left.
    text = str(error).lower()
    return (
        isinstance(error, MemoryError) or "can't allocate memory" in text or "out of memory" in text
    )


def find_function(file: str, name: str) -> str:
    """Returns "digits.py line 12" for a function of the program, or only the file's name."""
    function: Any = getattr(sys.modules.get(MODULE), name, None)
    code = getattr(inspect.unwrap(function), "__code__", None)
    place = os.path.basename(file)
    return f"{place} line {code.co_firstlineno}" if code and code.co_filename == file else place


def find_place(trace: TracebackType | None, file: str) -> traceback.FrameSummary | None:
    """Returns the innermost call in the program's file."""
    inside = [frame for frame in traceback.extract_tb(trace) if frame.filename == file]
    return inside[-1] if inside else None


def print_trace(error: BaseException, file: str) -> None:
    """Writes the traceback to the log, from the first call in the program's file on."""
    error = error.cause if isinstance(error, ExampleError) else error
    trace = error.__traceback__
    while trace and trace.tb_frame.f_code.co_filename != file:
        trace = trace.tb_next
    if trace:
        traceback.print_exception(type(error), error, trace)


def is_local(error: BaseException) -> bool:
    """Tells whether another machine may not have this error: it lacks a file, a module or memory."""
    if isinstance(error, ExampleError):
        return is_local(error.cause)
    if isinstance(error, Refused):
        return error.local
    lacks = lacks_memory(error) or isinstance(error, (OSError, ImportError))
    return lacks or is_outage(error)


def is_away(error: BaseException, operation: str = "") -> bool:
    """Tells whether the data is out of reach for now. operation names the worker's request."""
    if isinstance(error, ExampleError):
        return is_outage(error.cause)
    return operation in ("open", "evaluate", "evaluate_here") and is_outage(error)
