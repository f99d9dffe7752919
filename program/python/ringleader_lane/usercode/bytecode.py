"""Finds the installed modules that each start of a program compiles again."""

from __future__ import annotations

import collections
import os
import sys
import time
from importlib.machinery import SourceFileLoader
from importlib.util import cache_from_source
from typing import Any

from .ownership import is_own


class Compilations:
    """Records the modules that Python compiles from now on, because it finds no valid bytecode."""

    def __init__(self) -> None:
        self.paths: set[str] = set()
        self.began = time.time() - 2  # some file systems round the times of files
        compile_source = SourceFileLoader.source_to_code

        def record_and_compile(loader: Any, *args: Any, **options: Any) -> Any:
            self.paths.add(os.path.abspath(loader.path))
            return compile_source(loader, *args, **options)

        SourceFileLoader.source_to_code = record_and_compile  # type: ignore[assignment,method-assign]

    def count_unstored(self) -> dict[str, int]:
        """Counts those whose bytecode Python has not stored, by their entry of sys.path."""
        roots = sorted(map(os.path.abspath, sys.path), key=len, reverse=True)
        return collections.Counter(
            next((root for root in roots if path.startswith(root + "/")), os.path.dirname(path))
            for path in self.paths
            if not is_own(path) and not self.is_stored(path)
        )

    def is_stored(self, path: str) -> bool:
        try:
            return os.stat(cache_from_source(path)).st_mtime >= self.began
        except OSError:
            return False
