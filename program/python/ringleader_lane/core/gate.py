"""Lets a loader import a program's libraries before it may run the program's own code.

Such a loader stops at the gate: before the first statement of the main file that is no import, or
before the first module that is not installed. It executes what any loader does, in the same order.
"""

from __future__ import annotations

import ast
import itertools
from collections.abc import Callable
from typing import ClassVar


class Gate:
    wait: ClassVar[Callable[[], None] | None] = None  # None: the gate is open


def pass_gate() -> None:
    """Returns when the program's own code may run."""
    wait = Gate.wait
    Gate.wait = None
    if wait:
        wait()


def is_preamble(statement: ast.stmt) -> bool:
    """Is true for an import and for a docstring."""
    if isinstance(statement, ast.Expr):
        return isinstance(statement.value, ast.Constant)
    return isinstance(statement, (ast.Import, ast.ImportFrom))


def run_preamble(file: str, tree: ast.Module, namespace: dict[str, object]) -> list[ast.stmt]:
    """Runs the leading imports of a main file, passes the gate, and returns what is left to run.

    Without a gate, that is the whole file.
    """
    if Gate.wait is None:
        return tree.body
    preamble = list(itertools.takewhile(is_preamble, tree.body))
    exec(compile(ast.Module(preamble, []), file, "exec", dont_inherit=True), namespace)
    pass_gate()
    futures = [s for s in preamble if isinstance(s, ast.ImportFrom) and s.module == "__future__"]
    return [*futures, *tree.body[len(preamble) :]]
