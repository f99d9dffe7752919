"""Keeps Dynamo, the front end of torch.compile, away from this package.

After a graph break, Dynamo compiles each function that the uncompiled code calls. That includes our
modes, hooks and wrappers, which the program has not asked to compile. Dynamo even reuses the graph
of one operator for another one if a mode calls both (pytorch/pytorch#197811).

torch.compiler.disable would break the program's graphs wherever a mode is active. So code objects
get the mark with which Dynamo skips PyTorch's own functions. It has no public interface.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterator
from types import CodeType, FunctionType
from typing import Any

PACKAGE = __name__.partition(".")[0] + "."
DEFAULT_DEVICE = "torch.utils._device"  # has the mode of `with device`, which we enter on a GPU


class Hidden:
    """The modules whose code has the mark."""

    names: set[str] = set()  # noqa: RUF012
    imported = 0  # len(sys.modules) at the last search


def hide_from_dynamo() -> None:
    """Marks the modules that are new since the last call. It does not import Dynamo."""
    if len(sys.modules) == Hidden.imported or "torch" not in sys.modules:
        return
    import torch.utils._device  # noqa: F401  PyTorch imports it late

    for name, module in list(sys.modules.items()):
        if name not in Hidden.names and (name.startswith(PACKAGE) or name == DEFAULT_DEVICE):
            Hidden.names.add(name)
            for value in list(vars(module).values()):
                for code in list_code(value, name):
                    skip_frames(code)
    Hidden.imported = len(sys.modules)


def list_code(value: Any, module: str) -> Iterator[CodeType]:
    """Yields the code that a module has defined in a function or a class, also the nested code."""
    parts: Any = ()
    if isinstance(value, CodeType):
        yield value
        parts = value.co_consts
    elif isinstance(value, property):
        parts = value.fget, value.fset
    elif getattr(value, "__module__", None) != module:
        return
    elif isinstance(value, type):
        parts = vars(value).values()
    elif hasattr(value, "__wrapped__"):  # a decorator's code is not ours
        parts = [value.__wrapped__]
    elif isinstance(value, FunctionType):
        parts = [value.__code__]
    for part in parts:
        yield from list_code(part, module)


def skip_frames(code: CodeType) -> None:
    frames = sys.modules["torch"]._C._dynamo.eval_frame
    if hasattr(frames, "skip_code"):  # before PyTorch 2.7
        frames.skip_code(code)
    else:
        action = frames._FrameAction
        frames.set_code_exec_strategy(code, frames._FrameExecStrategy(action.SKIP, action.DEFAULT))


def without_dynamo(function: Callable[..., Any]) -> Callable[..., Any]:
    """Returns a function in which Dynamo compiles nothing, not even the libraries that it calls."""
    if "torch._dynamo" not in sys.modules:
        return function
    disabled: Callable[..., Any] = sys.modules["torch"].compiler.disable(function)
    return disabled


def uses_dynamo() -> bool:
    """Tells whether this process has called torch.compile, even if nothing is compiled yet."""
    frames = sys.modules.get("torch._dynamo.eval_frame")
    # torch.compiler.disable, which each optimizer uses, has the backend None.
    return bool(frames and any(map(callable, frames.cached_backends.values())))
