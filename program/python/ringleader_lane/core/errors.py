"""Errors of a program, as one line that names the place in the user's file."""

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
TEMPORARY = ("/tmp", "/var/tmp")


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


def is_own(path: str) -> bool:
    """Tells whether a file lies below the program's folder, and in no environment there."""
    inside = os.path.join(Code.folder, "")
    if not inside or not path.startswith(inside) or "-packages/" in path[len(inside) :]:
        return False
    python = os.path.join(sys.base_prefix, "")
    return inside.startswith(python) or not path.startswith(python)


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
SEE_LEFT = "job submit --dry-run lists the files that do not travel"


def advise_missing(path: str) -> str:
    """Says what to do about a file that does not exist."""
    if Code.is_project and is_own(os.path.abspath(path)):
        return (
            "; paths begin at the project's folder, and what.program.include names its data; "
            + SEE_LEFT
        )
    if os.path.isabs(path):
        return ""
    return (
        f"; a relative path begins at {os.getcwd()}, want one that begins at __file__, "
        "or the file in what.program.include"
    )


def describe_hidden(name: str) -> str:
    """Says so if an imported module hides one that Python alone would take from Code.folder."""
    taken = getattr(sys.modules.get(name), "__file__", None)
    if "." in name or name == "__main__" or not isinstance(taken, str) or not Code.file:
        return ""
    for path in (f"{name}.py", f"{name}/__init__.py"):
        beside = os.path.join(os.path.dirname(Code.file), path)
        if beside not in (taken, Code.file) and os.path.isfile(beside):
            return (
                f"import {name} takes {taken}, and not {path} beside the program; "
                "rename one of them, or put the folder first in sys.path"
            )
    return ""


def find_module(error: BaseException) -> str:
    """Returns the package in which an import or an attribute was not found, or nothing."""
    name = error.name if isinstance(error, ImportError) else None
    if isinstance(error, AttributeError) and inspect.ismodule(error.obj):
        name = error.obj.__name__
    return (name or "").partition(".")[0]


def advise(error: BaseException) -> str:  # noqa: PLR0911  one for each kind
    """Says what to do about an exception. Most are errors of the program, and need no advice."""
    if isinstance(error, ModuleNotFoundError):
        return advise_module()
    if isinstance(error, SystemExit):
        return f"; {DO_NOT_EXIT}"
    if isinstance(error, FileNotFoundError) and error.filename:
        return advise_missing(str(error.filename))
    if isinstance(error, PermissionError) and os.path.dirname(str(error.filename)) in TEMPORARY:
        return "; a worker's sandbox may close this folder, want a path below os.environ['TMPDIR']"
    if isinstance(error, (IndexError, RuntimeError)) and (table := name_table(error)):
        return table
    if "does not have a deterministic implementation" in str(error):
        return "; a job needs deterministic operators: docs/guides/trainer/programs.md lists replacements"
    return f"; {USE_LESS_MEMORY}" if lacks_memory(error) else ""


def name_table(error: BaseException) -> str:
    """Names the table of PyTorch for which an id was out of range, or returns nothing."""
    if (torch := sys.modules.get("torch")) is None:
        return ""
    frames = [frame.f_locals for frame, _ in traceback.walk_tb(error.__traceback__)]
    layers = [x for frame in frames for x in frame.values() if isinstance(x, torch.nn.Module)]
    for frame in frames:
        table, ids = frame.get("self"), frame.get("input")
        if not isinstance(table, (torch.nn.Embedding, torch.nn.EmbeddingBag)):
            continue
        if isinstance(ids, torch.Tensor) and ids.is_cpu and not ids.is_floating_point():
            for beyond in ids[(ids < 0) | (ids >= len(table.weight))][:1].tolist():
                name = next(n for x in layers for n, m in x.named_modules() if m is table)
                return (
                    f"; the table {name + '.' if name else ''}weight has {len(table.weight)} rows, "
                    f"and gets the id {beyond}; want ids below that, or more rows, which a --fork may add"
                )
    return ""


def advise_module() -> str:
    """Says how a program gets a module that is missing."""
    if Code.is_project:
        return (
            "; want the module in the project, or its package in what.program.environment; "
            + SEE_LEFT
        )
    return (
        "; install the module for how.python on every worker, or let it travel with the job: "
        "what.program.project for a module beside the program, what.program.environment "
        f"for a package. The interpreter was {sys.executable}"
    )


def lacks_memory(error: BaseException) -> bool:
    # PyTorch raises a RuntimeError, also if a GPU has no memory left.
    text = str(error).lower()
    return (
        isinstance(error, MemoryError) or "can't allocate memory" in text or "out of memory" in text
    )


def describe_error(error: BaseException, file: str, may_be_late: bool = False) -> str:
    """Returns "digits.py line 12 in loss: ValueError: text". file is the program's path.

    may_be_late: a GPU may report the error after the function that caused it has returned.
    """
    place = os.path.basename(file)
    if isinstance(error, ExampleError):
        return f"{describe_error(error.cause, file)} (while {error.activity} {error.which})"
    if isinstance(error, Refused):
        found = find_place(getattr(error.__cause__, "__traceback__", None), file)
        line = error.line or (found and found.lineno)
        at = f"{place} line {line}" if line else find_function(file, error.function)
        return f"{place} {error}" if at == place else f"{at}: {error}"
    name, text = type(error).__name__, " ".join(str(error).split())
    if isinstance(error, SyntaxError) and error.filename == file:
        place, text = f"{place} line {error.lineno}", error.msg
    elif found := find_place(error.__traceback__, file):
        place = f"{place} line {found.lineno} in {found.name}"
        inner = [f for f in traceback.extract_tb(error.__traceback__) if is_own(f.filename)]
        if inner and inner[-1].filename != file:
            module = os.path.relpath(inner[-1].filename, Code.folder)
            place += f", {module} line {inner[-1].lineno} in {inner[-1].name}"
    elif may_be_late and Code.called:
        place = f"{find_function(file, Code.called)}, after {Code.called}"
    hidden = describe_hidden(find_module(error))
    advice = f"; {hidden}" if hidden else advise(error)
    return f"{place}: {name}: {text}{advice}" if text else f"{place}: {name}{advice}"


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
