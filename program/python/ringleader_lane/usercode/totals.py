"""Tells from the source whether code turns a sum over the processes into a mean or a ratio.

A validation has all examples in one process, which stands for nproc equal ones. Such a sum is
therefore nproc times the real total, which a division by nproc or by another such sum cancels. Any
other use counts as a total, and gets an objection.
"""

from __future__ import annotations

import ast
import inspect
import sys
import traceback
from types import FrameType
from typing import TypeGuard

from .ownership import SourceLine
from .shown import FUNCTIONS, name_node, parse_file

DIVIDING = "div", "div_", "divide", "true_divide"
CONVERTING = "item", "tolist", "cpu", "numpy", "unbind"
SUMMING = "all_reduce", "reduce"


def is_divided(line: SourceLine, processes: int) -> bool:
    """line is the one that is calling all_reduce or reduce at present."""
    frames = (frame for frame, _ in traceback.walk_stack(sys._getframe()))
    frame = next(f for f in frames if f.f_code.co_filename == line.origin.path)
    try:
        source = parse_file(line.origin.path, False)
        calls = [node for node in ast.walk(source.tree) if is_sum(node)]
        call = next(c for c in calls if c.lineno <= line.number <= (c.end_lineno or 0))
    except (SyntaxError, ValueError, RecursionError, StopIteration):
        return False
    scope = list(ast.walk(source.find_parent(call, *FUNCTIONS, ast.Module)))
    sums = {name for node in scope if is_sum(node) for name in list_names(node, scope)}
    own = list_names(call, scope)
    for dividend, divisor in filter(None, map(split_division, scope)):
        is_ratio = not sums.isdisjoint(list_parts(divisor))
        if is_ratio and own & (list_parts(divisor) | list_parts(dividend)):
            return True
        if own & list_parts(dividend) and is_count(divisor, frame, processes):
            return True
    return False


def is_sum(node: ast.AST) -> TypeGuard[ast.Call]:
    return isinstance(node, ast.Call) and name_node(node.func) in SUMMING and bool(node.args)


def list_names(call: ast.Call, scope: list[ast.AST]) -> set[str]:
    """Returns the summed value, and the targets of later lines such as `a, b = total.tolist()`."""
    names = {summed := ast.unparse(call.args[0])}
    for node in scope:
        if not isinstance(node, ast.Assign) or node.lineno < call.lineno:
            continue
        if is_taken_from(node.value, summed):
            for target in node.targets:
                names.update(map(ast.unparse, getattr(target, "elts", [target])))
    return names


def is_taken_from(node: ast.expr, summed: str) -> bool:
    """Tells whether an expression only selects from a value, or converts it."""
    if isinstance(node, ast.Call) and isinstance(node.func, ast.Attribute):
        return node.func.attr in CONVERTING and is_taken_from(node.func.value, summed)
    if isinstance(node, ast.Tuple):
        return all(is_taken_from(element, summed) for element in node.elts)
    is_element = isinstance(node, ast.Subscript) and is_taken_from(node.value, summed)
    return is_element or ast.unparse(node) == summed


def list_parts(expression: ast.AST) -> set[str]:
    return {ast.unparse(node) for node in ast.walk(expression) if isinstance(node, ast.expr)}


def split_division(node: ast.AST) -> tuple[ast.expr, ast.expr] | None:
    if isinstance(node, ast.BinOp) and isinstance(node.op, ast.Div):
        return node.left, node.right
    if isinstance(node, ast.AugAssign) and isinstance(node.op, ast.Div):
        return node.target, node.value
    if isinstance(node, ast.Call) and isinstance(node.func, ast.Attribute) and node.args:
        return (node.func.value, node.args[0]) if node.func.attr in DIVIDING else None
    return None


def is_count(divisor: ast.expr, frame: FrameType, processes: int) -> bool:
    """Tells whether a divisor is the number of processes. It runs none of the user's functions."""
    text = ast.unparse(divisor)
    if "get_world_size(" in text or "['WORLD_SIZE']" in text:
        return True
    value = look_up(divisor, frame)
    return isinstance(value, (int, float)) and value == processes


def look_up(node: ast.expr, frame: FrameType) -> object:
    if isinstance(node, ast.Attribute):
        return inspect.getattr_static(look_up(node.value, frame), node.attr, None)
    if isinstance(node, ast.Name):
        return frame.f_locals.get(node.id, frame.f_globals.get(node.id))
    return None
