"""Extends patches to the references that the standard library took before they were made.

Which references exist depends on Python's version. For example, pathlib keeps os.stat in a class
in 3.10, and glob does the same with os.scandir in 3.13.
"""

from __future__ import annotations

import sys
from types import FunctionType

# These modules work with paths. One that is imported after the patches finds them by itself.
MODULES = "bz2", "glob", "pathlib", "pathlib._local", "tarfile", "tempfile", "tokenize"


def patch_aliases(patches: dict[int, object]) -> None:
    """`patches` has the replacement of each builtin function, by the id of the original."""
    for name in MODULES:
        module = sys.modules.get(name)
        if module is None:
            continue
        patch_members(module, patches)
        for member in vars(module).values():
            if isinstance(member, type) and member.__module__ in MODULES:
                patch_members(member, patches)


def patch_members(owner: object, patches: dict[int, object]) -> None:
    """Patches the attributes of a module or a class, and the default arguments of its functions."""
    for name, member in list(vars(owner).items()):
        function = member.__func__ if isinstance(member, staticmethod) else member
        if id(function) in patches:
            setattr(owner, name, patches[id(function)])
        elif isinstance(function, FunctionType) and function.__defaults__:
            function.__defaults__ = tuple(patches.get(id(x), x) for x in function.__defaults__)
