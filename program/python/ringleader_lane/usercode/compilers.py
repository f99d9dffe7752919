"""Records what libraries compile for themselves, which is no part of a program.

Each machine and each user has another cache, with other bytes and often in another place. It may be
warm, so a file counts by who uses it, and not by who has written it. Workers compare its inputs
instead: the library, and the program's sources.
"""

from __future__ import annotations

import os
from importlib.machinery import ExtensionFileLoader, ModuleSpec
from types import ModuleType

from .ownership import find_caller, is_called_by_compiler, is_in_compile_cache

artifacts: set[str] = set()  # absolute paths


def record_artifact(name: str) -> None:
    """Is called when a file is used. Its place is not enough: a cache may be all of /scratch."""
    if is_called_by_compiler() and is_in_compile_cache(path := os.path.abspath(name)):
        artifacts.add(path)


def watch_extensions() -> None:
    """Records the extensions that a compiler loads, wherever it has built them.

    Python adds most of them to sys.modules, where they look like imported packages.
    """
    create_module = ExtensionFileLoader.create_module

    def record_and_create(loader: ExtensionFileLoader, spec: ModuleSpec) -> ModuleType:
        # The caller of module_from_spec is importlib in an import, which a compiler may trace.
        if find_caller(2).may_compile() and is_called_by_compiler():
            artifacts.add(os.path.abspath(loader.path))
        return create_module(loader, spec)

    ExtensionFileLoader.create_module = record_and_create  # type: ignore[assignment,method-assign]
