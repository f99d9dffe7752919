"""Lets pdb use the terminal of `ringleader debug`, in each process of the program."""

from __future__ import annotations

import bdb
import contextlib
import fcntl
import sys
import termios
from collections.abc import Iterator

from .errors import Refused, print_trace


class Debugging:
    on_error = False  # an exception opens pdb


def take_terminal(breakpoints: bool, on_error: bool) -> None:
    """A process in the background may read a terminal only if that does not control it."""
    with contextlib.suppress(OSError):
        fcntl.ioctl(0, termios.TIOCNOTTY)
    Debugging.on_error = on_error
    if not breakpoints:
        sys.breakpointhook = lambda *_, **__: None


@contextlib.contextmanager
def skip_breakpoints() -> Iterator[None]:
    """Surrounds calls of the program that belong to no step."""
    plain, sys.breakpointhook = sys.breakpointhook, lambda *_, **__: None
    try:
        yield
    finally:
        sys.breakpointhook = plain


def examine_error(error: BaseException, file: str) -> BaseException:
    """Prints the trace of an error, and opens pdb there if that is wanted. Returns what to report."""
    chain = [error]
    while (cause := chain[-1].__cause__) and cause not in chain:
        chain.append(cause)
    if any(isinstance(e, bdb.BdbQuit) for e in chain):
        return Refused("was ended in the debugger")
    print_trace(error, file)
    if Debugging.on_error and not isinstance(chain[-1], Refused):
        import pdb

        Debugging.on_error = False
        pdb.post_mortem(chain[-1].__traceback__)
    return error
