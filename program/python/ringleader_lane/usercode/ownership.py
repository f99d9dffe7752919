"""Tells the user's own code from that of libraries."""

from __future__ import annotations

import functools
import sys
from typing import Any

from ..core.errors import MODULE

PACKAGE = __name__.partition(".")[0]


@functools.cache
def is_users_file(file: str) -> bool:
    """Tells whether code is neither installed, nor a part of Python or of Ringleader."""
    is_python = file.startswith((sys.base_prefix + "/lib", "<frozen"))
    return not is_python and "-packages/" not in file and f"/{PACKAGE}/" not in file


def is_users_module(module: Any) -> bool:
    """Leaves the attributes of a lazy module unread."""
    variables = object.__getattribute__(module, "__dict__") if module is not None else {}
    file = variables.get("__file__")
    return variables.get("__name__") == MODULE or (isinstance(file, str) and is_users_file(file))


def is_users_class(kind: type) -> bool:
    return is_users_module(sys.modules.get(kind.__module__))
