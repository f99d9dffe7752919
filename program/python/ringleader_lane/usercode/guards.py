"""Finds the code that has got an error from torch.distributed in a run from before version 0.15.

Such a run has trained with the fallback of that code, and must keep its results.
"""

from __future__ import annotations

import ast
import functools
import linecache

from ..core.corrections import REAL_PROCESSES, needs_correction
from .ownership import SourceLine, list_callers


def keeps_fallback() -> bool:
    """Tells whether any caller outside of the libraries is prepared for an exception."""
    if needs_correction(REAL_PROCESSES):
        return False
    lines, count = list_callers()
    return any(is_guarded(line) for line in lines[:count] if not line.origin.is_library())


@functools.cache
def is_guarded(line: SourceLine) -> bool:
    """Tells whether a line may lie within try and except, or within contextlib.suppress."""
    try:
        nodes = list(ast.walk(ast.parse("".join(linecache.getlines(line.origin.path)))))
    except (SyntaxError, ValueError, RecursionError):
        return True
    blocks = [node.body for node in nodes if isinstance(node, ast.Try) and node.handlers]
    blocks += [
        node.body
        for node in nodes
        if isinstance(node, ast.With) and any("suppress" in ast.unparse(x) for x in node.items)
    ]
    return any(block[0].lineno <= line.number <= (block[-1].end_lineno or 0) for block in blocks)
