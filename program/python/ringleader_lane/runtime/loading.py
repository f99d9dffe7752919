"""Surrounds the user's code in the process that opens a program."""

from __future__ import annotations

import contextlib
import sys
from collections.abc import Iterator

from ..core.seeds import seed_imports
from ..usercode.accesses import accesses
from ..usercode.caches import backdate_outputs, warn_of_outputs
from ..usercode.comparing import raise_objections
from ..usercode.lazyimports import complete_imports
from ..usercode.paths import watch_paths
from ..usercode.stored import stored
from ..usercode.variables import count_reads


@contextlib.contextmanager
def watch_loading(seed: int, device: str) -> Iterator[None]:
    """Seeds libraries, records the files that are read, and lets the code ask about its GPU."""
    with contextlib.ExitStack() as block:

        def patch_torch() -> None:
            if device == "cuda" and "torch" in sys.modules:
                from ..torch.questions import forward_questions

                block.enter_context(forward_questions())

        patch_torch()
        with seed_imports(seed, patch_torch), watch_inputs():
            yield
            complete_imports()


@contextlib.contextmanager
def watch_inputs() -> Iterator[None]:
    """Records the files and variables that the user's code reads, and serves its stored files."""
    with stored.serve_all(), watch_paths(), count_reads():
        try:
            yield
        except Exception:
            raise_objections()  # a missing variable is the likely cause
            raise
        finally:  # a loading that fails may have written files too
            with stored.patches.suspend_patches():
                accesses.find_unread_changes()
                backdate_outputs()
                warn_of_outputs()
