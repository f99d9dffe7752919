"""Lets imports find a job's stored modules, also after they were deleted, renamed or shadowed.

load_stored in modules.py then supplies their text.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Sequence
from importlib.machinery import FileFinder, ModuleSpec, PathFinder, SourceFileLoader
from importlib.util import spec_from_file_location
from types import ModuleType

from ..core.patching import ask_later_finders
from .accesses import read_content
from .ownership import is_installed, is_own
from .stored import is_below, move_path, stored


def find_stored(name: str, stem: str) -> ModuleSpec | None:
    """Returns the stored package or module at a live path, which lacks ".py"."""
    for path in (f"{stem}/__init__.py", f"{stem}.py"):
        if stored.find_role(path) == "module":
            return spec_from_file_location(name, path)
    return None


def make_namespace(name: str, folders: list[str]) -> ModuleSpec:
    spec = ModuleSpec(name, None, is_package=True)
    spec.submodule_search_locations = folders
    return spec


class PackageFinder:
    """Finds top-level packages that the submitter had on PYTHONPATH, or as editable installs."""

    def __init__(self) -> None:
        self.packages = dict(stored.index.get("packages", {}))

    def find_spec(
        self, name: str, path: Sequence[str] | None = None, _target: ModuleType | None = None
    ) -> ModuleSpec | None:
        package = self.packages.get(name)
        if package is None:
            return None if path or "directory" in stored.index else self.find_twin(name)
        usual = ask_later_finders(self, name, None)
        places = list(map(stored.name_live, package["places"]))
        own = find_stored(name, places[0].removesuffix(".py"))
        if own is None:
            return complete_namespace(name, usual, places)
        if usual is None or usual.origin is None:
            return own
        if usual.origin == own.origin:
            return usual
        if is_other_checkout(usual.origin, str(own.origin)):
            is_package = usual.submodule_search_locations is not None
            place = os.path.dirname(usual.origin) if is_package else usual.origin
            stored.mount(package["places"][0], place)
            return usual
        # Later on, the program may have changed sys.path to get another module of that name.
        return own if package["loaded"] and stored.is_loading else usual

    def find_twin(self, name: str) -> ModuleSpec | None:
        """Returns this machine's own package if the stored one has nothing else.

        A submitter that has not loaded the program stores only what git tracks. So its package
        may lack extensions or generated files.
        """
        usual = ask_later_finders(self, name, None)
        if not usual or not usual.parent or not stored.find_role(usual.origin or ""):
            return None
        others = [p for p in sys.path if not is_own(os.path.abspath(p) + "/")]
        twin = PathFinder.find_spec(name, others)
        if not twin or not twin.parent or not twin.origin:
            return None
        here, there = os.path.dirname(str(usual.origin)), os.path.dirname(twin.origin)
        files = (live for live in stored.recorded if is_below(live, here) and stored.serves(live))
        is_equal = all(
            stored.read_file(f) == read_content(move_path(f, here, there)) for f in files
        )
        return twin if is_equal else None


def is_other_checkout(found: str, expected: str) -> bool:
    """Tells whether this machine keeps a module elsewhere, maybe with unstored files beside it."""
    if os.path.basename(found) != os.path.basename(expected) or found in stored.recorded:
        return False
    if is_installed(found) and not stored.request["on_cluster"]:
        return False
    return read_content(found) == stored.read_file(expected)


def complete_namespace(name: str, usual: ModuleSpec | None, places: list[str]) -> ModuleSpec | None:
    if usual and usual.origin:
        return usual
    found = list(usual.submodule_search_locations or ()) if usual else []
    known = set(map(os.path.abspath, found))
    missing = [place for place in places if place not in known]
    return make_namespace(name, missing + found) if missing else usual


def serve_imports() -> None:
    """Patches this process and its forks."""
    find_live = FileFinder.find_spec
    modules = (path for path, role in stored.roles.items() if role == "module")
    with_modules = {path.rsplit("/", n)[0] for path in modules for n in range(1, path.count("/"))}

    def find_spec(
        finder: FileFinder, name: str, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        live = find_live(finder, name, target)
        stem = os.path.abspath(os.path.join(finder.path, name.rpartition(".")[2]))
        own = find_stored(name, stem)
        if own is None:
            is_namespace = live is None and stored.folders.get(stem) in with_modules
            return make_namespace(name, [stem]) if is_namespace else live
        if live is None or live.origin is None:
            return own
        # The live spec keeps the program's spelling of the path, and an extension its precedence.
        is_same = os.path.abspath(live.origin) == own.origin
        return live if is_same or live.origin.endswith(".so") else own

    def find_removed_folder(path: str) -> FileFinder:
        if os.path.abspath(path) not in stored.children:
            raise ImportError(f"{path} has no stored files")
        return FileFinder(path, (SourceFileLoader, [".py"]))

    FileFinder.find_spec = find_spec  # type: ignore[assignment,method-assign]
    sys.path_hooks.append(find_removed_folder)
    for path, finder in list(sys.path_importer_cache.items()):
        if finder is None:
            del sys.path_importer_cache[path]
    sys.meta_path.insert(0, PackageFinder())
