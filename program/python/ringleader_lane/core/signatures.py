"""Reads the parameters of functions whose annotations may not be valid expressions at run time."""

from __future__ import annotations

import inspect
import sys
from collections.abc import Callable
from typing import Any

# From Python 3.14 on, annotations are evaluated when somebody reads them, as inspect.signature
# does. It would raise a NameError for a class that is imported only under TYPE_CHECKING.
OPTIONS: dict[str, Any] = {}
if sys.version_info >= (3, 14):
    import annotationlib

    OPTIONS["annotation_format"] = annotationlib.Format.FORWARDREF


def read_signature(function: Callable[..., Any], follow_wrapped: bool = True) -> inspect.Signature:
    """Is inspect.signature, but takes annotations with undefined names."""
    return inspect.signature(function, follow_wrapped=follow_wrapped, **OPTIONS)  # noqa: TID251
