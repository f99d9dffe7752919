"""Reports the files that a loaded program uses. The command decides which of them to store."""

from __future__ import annotations

import base64
import os
import sys
from collections.abc import Iterable, Iterator

from ..core.filemessages import Import, Package, Usage
from .accesses import accesses, read_content
from .compilers import artifacts
from .imports import OF_PYTHON, list_code, locate_package, parse_imports
from .mappings import list_mapped
from .modules import Modules
from .ownership import is_own, is_portable
from .stored import stored
from .variables import list_defaulted, list_variables


def list_members(package: str) -> Iterator[str]:
    """Yields the modules of a regular package. It does not search its other folders for them."""
    if os.path.isfile(f"{package}/__init__.py"):
        for entry in os.scandir(package):
            if entry.name.endswith(".py"):
                yield entry.path
            elif entry.is_dir(follow_symlinks=False):
                yield from list_members(entry.path)


def find_packages(
    modules: Modules, texts: Iterable[bytes], imports: dict[str, Import]
) -> dict[str, Package]:
    """Returns the top-level modules and packages of the program that are not installed."""
    names = {*imports, *modules.origins}
    names.update(i.name for text in texts for i in parse_imports(text) if not i.level)
    packages: dict[str, Package] = {}
    for name in {name.partition(".")[0] for name in names}.difference(OF_PYTHON):
        is_known = name in stored.index.get("packages", {})
        places = locate_package(name) if name.isidentifier() and not is_known else []
        if places and all(map(is_portable, places)):
            packages[name] = {
                "places": places,
                "loaded": name in sys.modules and len(modules.origins.get(name, ())) <= 1,
                "hash": imports[name]["hash"] if name in imports else "",
            }
    return packages


def describe_usage(modules: Modules, source: str, imports: dict[str, Import]) -> Usage:
    """Leaves out the files that the job has already, if it was loaded from a stored copy."""
    texts = modules.read_modules(source, follows_calls=True) | modules.outside
    packages = find_packages(modules, texts.values(), imports)
    code = set(texts)
    siblings: set[str] = set()
    compiled: set[str] = set()
    for package in packages.values():
        for place in package["places"]:
            if is_own(os.path.join(place, "")):
                siblings.update(list_members(place))
                continue
            files = list(list_code(place))
            is_pure = all(path.endswith(".py") for path in files)
            (code if is_pure else compiled).update(files)

    def select_new(paths: set[str]) -> list[str]:
        return sorted(paths - accesses.written - stored.recorded.keys())

    def name_recorded(paths: Iterable[str]) -> list[str]:
        return sorted(stored.recorded.get(path, path) for path in paths)

    built = accesses.built - artifacts
    changed = {
        path: by_child
        for path, by_child in accesses.changed.items()
        if not stored.find_role(path) and path not in artifacts
    }
    replaced = {
        path: base64.b64encode(content).decode()
        for path, content in (accesses.first_contents | texts).items()
        if path not in stored.recorded and content != read_content(path)
    }
    return {
        "directory": accesses.directory,
        "modules": select_new(code - compiled),
        "siblings": select_new(siblings - code),
        "compiled": select_new(compiled),
        "read": select_new(accesses.read - code - compiled - artifacts),
        "relative": select_new(accesses.relative),
        "examined": select_new(accesses.examined_by_user - accesses.read - code - compiled),
        "written": name_recorded(accesses.written),
        "built": name_recorded(built),
        "listed_later": name_recorded(filter(accesses.was_listed, built)),
        "changed": {stored.recorded.get(p, p): by_child for p, by_child in changed.items()},
        "artifacts": sorted(artifacts),
        "reads_back": accesses.reads_back(list_mapped()),
        "listed": sorted(accesses.listed),
        "replaced": replaced,
        "packages": packages,
        "variables": list_variables(),
        "defaulted": list_defaulted(),
    }
