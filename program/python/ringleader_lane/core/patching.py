"""Patches that end with their block."""

from __future__ import annotations

import contextlib
import importlib.abc
import importlib.machinery
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from types import ModuleType
from typing import Any


@contextlib.contextmanager
def replace_attributes(owner: object, **values: object) -> Iterator[None]:
    """Gives an object, a class or a module other attributes for a while."""
    before = {name: vars(owner)[name] for name in values if name in vars(owner)}
    for name, value in values.items():
        setattr(owner, name, value)
    try:
        yield
    finally:
        for name in values:
            if name in before:
                setattr(owner, name, before[name])
            else:
                delattr(owner, name)


# Tells living objects apart, as id does. It is for searches of whole modules, because id calls the
# audit hook of usercode/paths.py each time.
identify = object.__hash__


def rebind_functions(replacements: Mapping[int, object]) -> None:
    """Replaces functions in all modules, also in those that import them by name.

    The keys come from identify.
    """
    for module in list(sys.modules.values()):
        if not issubclass(type(module), ModuleType):
            continue
        variables = object.__getattribute__(module, "__dict__")  # loads no lazy module
        if not replacements.keys().isdisjoint(map(identify, variables.values())):
            keys = {name: identify(x) for name, x in variables.items()}
            variables.update({n: replacements[k] for n, k in keys.items() if k in replacements})


Patches = dict[str, Callable[[Any], None]]  # by the name of the module that each gets


def ask_later_finders(
    finder: Any, name: str, path: Sequence[str] | None
) -> importlib.machinery.ModuleSpec | None:
    """Returns what an import would find if a member of sys.meta_path passed."""
    for later in sys.meta_path[sys.meta_path.index(finder) + 1 :]:
        if hasattr(later, "find_spec") and (spec := later.find_spec(name, path, None)):
            return spec
    return None


class AfterImport(importlib.abc.MetaPathFinder):
    """Patches a module when the script imports it, so that no other library is loaded."""

    def __init__(self, patches: Patches) -> None:
        self.patches = patches

    def find_spec(
        self, name: str, path: Sequence[str] | None, target: ModuleType | None = None
    ) -> importlib.machinery.ModuleSpec | None:
        spec = ask_later_finders(self, name, path) if name in self.patches else None
        if spec and spec.loader:
            load = spec.loader.exec_module

            def load_and_patch(module: ModuleType) -> None:
                load(module)
                self.patches[name](module)

            vars(spec.loader)["exec_module"] = load_and_patch
        return spec


def patch_libraries(patches: Patches) -> None:
    """Patches the modules that are imported, and the others when they are."""
    for name in patches.keys() & sys.modules.keys():
        patches[name](sys.modules[name])
    sys.meta_path.insert(0, AfterImport(patches))
