"""Calls of a program that only a check makes."""

from __future__ import annotations

import contextlib
import sys
from collections.abc import Iterator


@contextlib.contextmanager
def probe_program() -> Iterator[None]:
    """Surrounds calls that no step makes. An error proves nothing: a batch may have to be full."""
    with contextlib.ExitStack() as block:
        block.enter_context(contextlib.redirect_stdout(None))
        # Other shapes would be compiled again. Before PyTorch 2.6 they are, which only takes time.
        if "torch._dynamo" in sys.modules and hasattr(sys.modules["torch"].compiler, "set_stance"):
            block.enter_context(sys.modules["torch"].compiler.set_stance("force_eager"))
        block.enter_context(contextlib.suppress(Exception))
        yield
