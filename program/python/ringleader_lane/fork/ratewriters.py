"""Tells from a program's code whether it writes the rates of an optimizer itself."""

from __future__ import annotations

import dis
from collections.abc import Iterable, Iterator
from types import CodeType, FunctionType, ModuleType
from typing import Any

WRITING = {"fill_", "mul_", "copy_", "update"}  # methods that write a rate or a group


def walk_code(code: CodeType) -> Iterator[CodeType]:
    yield code
    for inner in code.co_consts:
        if isinstance(inner, CodeType):
            yield from walk_code(inner)


def writes_rate(code: CodeType) -> bool:
    """Finds group["lr"] = ... and its like."""
    if "lr" not in code.co_consts and ("lr",) not in code.co_consts:
        return False
    stores = any(i.opname == "STORE_SUBSCR" for i in dis.get_instructions(code))
    return stores or not WRITING.isdisjoint(code.co_names)


def may_write_rates(roots: Iterable[Any]) -> bool:
    """Searches functions and classes, and those that they name, but not PyTorch's."""
    pending, seen = list(roots), set()
    while pending:
        value = pending.pop()
        package = str(getattr(value, "__module__", "")).partition(".")[0]
        if id(value) in seen or package in ("torch", "builtins"):
            continue
        seen.add(id(value))
        if isinstance(value, type):
            pending += [*vars(value).values(), *value.__bases__]
        elif isinstance(value, FunctionType):
            codes = list(walk_code(value.__code__))
            if any(map(writes_rate, codes)):
                return True
            names = {name for code in codes for name in code.co_names}
            named = [value.__globals__.get(name) for name in names]
            modules = [vars(m) for m in named if isinstance(m, ModuleType)]
            pending += [*named, *(module.get(name) for module in modules for name in names)]
        if inner := getattr(value, "__dict__", {}).get("__wrapped__"):  # as of torch.no_grad
            pending.append(inner)
    return False
