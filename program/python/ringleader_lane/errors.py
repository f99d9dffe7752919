"""Errors of a program, as one line that names the place in the user's file."""

from __future__ import annotations

import os
import sys
import traceback
from types import TracebackType

MODULE = "ringleader_program"  # the name of the program's module


class Refused(Exception):
    """The program cannot be trained. The text says why, and what is wanted."""

    def __init__(self, text: str, function: str = "", local: bool = False) -> None:
        """function is the name of the program's function with which the text begins.

        local: another machine may not refuse the program.
        """
        super().__init__(text)
        self.function, self.local = function, local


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


def advise(error: BaseException) -> str:
    """Says what to do about an exception. Most are errors of the program, and need no advice."""
    if isinstance(error, ModuleNotFoundError):
        return "; install the module for how.python on every worker, or put it beside the program"
    if isinstance(error, SystemExit):
        return f"; {DO_NOT_EXIT}"
    return f"; {USE_LESS_MEMORY}" if lacks_memory(error) else ""


def lacks_memory(error: BaseException) -> bool:
    # PyTorch raises a RuntimeError, also if a GPU has no memory left.
    text = str(error)
    return (
        isinstance(error, MemoryError) or "can't allocate memory" in text or "out of memory" in text
    )


def describe_error(error: BaseException, file: str) -> str:
    """Returns "digits.py line 12 in loss: ValueError: text". file is the program's path."""
    place = os.path.basename(file)
    if isinstance(error, Refused):
        code = getattr(getattr(sys.modules.get(MODULE), error.function, None), "__code__", None)
        return f"{place} line {code.co_firstlineno}: {error}" if code else f"{place} {error}"
    name, text = type(error).__name__, " ".join(str(error).split())
    if isinstance(error, SyntaxError) and error.filename == file:
        place, text = f"{place} line {error.lineno}", error.msg
    elif found := find_place(error.__traceback__, file):
        place = f"{place} line {found.lineno} in {found.name}"
    return f"{place}: {name}: {text}{advise(error)}" if text else f"{place}: {name}{advise(error)}"


def find_place(trace: TracebackType | None, file: str) -> traceback.FrameSummary | None:
    """Returns the innermost call in the program's file."""
    inside = [frame for frame in traceback.extract_tb(trace) if frame.filename == file]
    return inside[-1] if inside else None


def print_trace(error: BaseException, file: str) -> None:
    """Writes the traceback to the log, from the first call in the program's file on."""
    trace = error.__traceback__
    while trace and trace.tb_frame.f_code.co_filename != file:
        trace = trace.tb_next
    if trace:
        traceback.print_exception(type(error), error, trace)


def is_local(error: BaseException) -> bool:
    """Tells whether another machine may not have this error: it lacks a file, a module or memory."""
    if isinstance(error, Refused):
        return error.local
    return lacks_memory(error) or breaks_gpu(error) or isinstance(error, (OSError, ImportError))


def breaks_gpu(error: BaseException) -> bool:
    """Tells whether the process cannot use its GPU any more. A new process can."""
    return "CUDA error" in str(error)
