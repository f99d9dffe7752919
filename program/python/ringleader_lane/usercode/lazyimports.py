"""Carries out the statements "lazy import" of the user's modules, which Python 3.15 introduced.

Python would do that when a name is first used, which may be in a shard. But each process has
another first shard, so what the module draws on import would depend on the cluster. The import
would also look like a change of a global variable, and the job would not store the files that it
reads. So the loading ends with these imports. It does not begin with them, because a program may
need their laziness to break a cycle.

An import that fails stays lazy, and fails again if the program uses it.
"""

from __future__ import annotations

import contextlib
import functools
import sys
import types

from ..core.seeds import keep_generators
from .ownership import is_users_module, read_variables

LAZY_IMPORT: type | None = getattr(types, "LazyImportType", None)


def complete_imports() -> None:
    """Covers all modules of the user, including those that only appear in the process."""
    done: set[str] = set()
    while LAZY_IMPORT and (names := sorted(sys.modules.keys() - done)):
        done.update(names)
        for module in filter(is_users_module, map(sys.modules.get, names)):
            complete_imports_of(module)


def complete_imports_of(module: object) -> None:
    if not LAZY_IMPORT:
        return
    variables = read_variables(module)
    paths = [name for name, value in list(variables.items()) if type(value) is LAZY_IMPORT]
    # After "lazy import a.b", the package a lacks b until somebody asks for that attribute.
    inside = f"{variables.get('__name__')}."
    pending = sorted(vars(sys)["lazy_modules"])
    paths += (name.removeprefix(inside) for name in pending if name.startswith(inside))
    for path in paths:
        with keep_generators(), contextlib.suppress(Exception, SystemExit):
            functools.reduce(getattr, path.split("."), module)
