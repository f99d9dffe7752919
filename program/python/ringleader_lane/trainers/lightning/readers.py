"""Reads the source of on_train_batch_end, to find the outputs of a step that it cannot use."""

from __future__ import annotations

import ast
import inspect
import textwrap
from collections.abc import Callable, Iterator
from types import ModuleType
from typing import Any

from .checks import has_hook

REFLECTION = {"locals", "vars", "eval", "exec", "inspect", "breakpoint"}


def list_read_outputs(library: ModuleType, module: Any, callbacks: list[Any]) -> set[object] | None:
    """Returns the names of the outputs that hooks may read. None: they may read any."""
    # Each owner comes with its base class, and with the position of the outputs in its hook.
    owners = [(module, library.LightningModule, 0), *((c, library.Callback, 2) for c in callbacks)]
    names: set[object] = set()
    for owner, base, position in owners:
        if has_hook(owner, base, "on_train_batch_end"):
            keys = inspect_hook(owner.on_train_batch_end, position)
            if keys is None:
                return None
            names |= keys
    return names


def parse_function(hook: Callable[..., Any]) -> ast.FunctionDef | None:
    """Returns the definition of the code that a call runs first. None: it has no such source."""
    try:
        code = getattr(hook, "__func__", hook).__code__
        function = ast.parse(textwrap.dedent(inspect.getsource(code))).body[0]
    except (AttributeError, OSError, SyntaxError, TypeError):
        return None
    if not isinstance(function, ast.FunctionDef) or function.name != code.co_name:
        return None
    return function


def inspect_hook(hook: Callable[..., Any], position: int) -> set[object] | None:
    """Returns the keys by which a hook reads its parameter at a position. None: it may read any."""
    function = parse_function(hook)
    if function is None:
        return None
    position += inspect.ismethod(hook)
    parameters = [*function.args.posonlyargs, *function.args.args]
    if position < len(parameters):
        return list_keys(function, parameters[position].arg)
    is_unused = function.args.vararg and list_keys(function, function.args.vararg.arg) == set()
    return set() if is_unused else None


def list_keys(function: ast.FunctionDef, name: str) -> set[object] | None:
    """Returns the constant keys by which a function reads a dict. None: it has other uses too."""
    keys: set[object] = set()
    for parent, node in walk_reachable(function, name):
        if isinstance(node, ast.Name) and node.id in REFLECTION:
            return None
        if not is_variable(node, name):
            continue
        if isinstance(parent, ast.Subscript) and isinstance(parent.slice, ast.Constant):
            keys.add(parent.slice.value)
        elif (key := find_gotten_key(parent, function)) is not None:
            keys.add(key)
        elif not is_shallow_test(parent, name):
            return None
    return keys


def walk_reachable(parent: ast.AST, name: str) -> Iterator[tuple[ast.AST, ast.AST]]:
    """Yields each node with its parent, except in branches for a variable that is no dict."""
    children = list(ast.iter_child_nodes(parent))
    if isinstance(parent, (ast.If, ast.IfExp)) and is_dict_test(parent.test, name):
        children = parent.body if isinstance(parent, ast.If) else [parent.body]  # type: ignore[assignment]
    for child in children:
        yield parent, child
        yield from walk_reachable(child, name)


def is_variable(node: ast.AST, name: str) -> bool:
    return isinstance(node, ast.Name) and node.id == name


def is_dict_test(test: ast.AST, name: str) -> bool:
    return ast.unparse(test) in (f"isinstance({name}, dict)", f"isinstance({name}, Mapping)")


def is_shallow_test(parent: ast.AST, name: str) -> bool:
    """Tells whether an expression tests a dict without looking at its values."""
    if not isinstance(parent, ast.Compare):
        return is_dict_test(parent, name)
    is_shallow = all(isinstance(op, (ast.Is, ast.IsNot, ast.In, ast.NotIn)) for op in parent.ops)
    return is_shallow and any(isinstance(x, ast.Constant) for x in ast.iter_child_nodes(parent))


def find_gotten_key(method: ast.AST, function: ast.FunctionDef) -> object:
    """Returns KEY if method is the first part of outputs.get(KEY), and otherwise None."""
    if not isinstance(method, ast.Attribute) or method.attr != "get":
        return None
    calls = (n for n in ast.walk(function) if isinstance(n, ast.Call) and n.func is method)
    keys = (call.args[0] for call in calls if call.args)
    return next((key.value for key in keys if isinstance(key, ast.Constant)), None)
