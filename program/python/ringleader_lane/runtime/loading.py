"""Surrounds the user's code in the process that opens a program."""

from __future__ import annotations

import contextlib
import sys
from collections.abc import Iterator

from ..core.seeds import seed_imports
from ..usercode.paths import watch_paths


@contextlib.contextmanager
def watch_loading(seed: int, device: str) -> Iterator[None]:
    """Seeds libraries, records the files that are read, and lets the code ask about its GPU."""
    with contextlib.ExitStack() as block:

        def patch_torch() -> None:
            if device == "cuda" and "torch" in sys.modules:
                from ..torch.questions import forward_questions

                block.enter_context(forward_questions())

        patch_torch()
        with seed_imports(seed, patch_torch), watch_paths():
            yield
