"""Hashes the code that a program imports from outside of its folder, which workers compare."""

from __future__ import annotations

import ast
import contextlib
import functools
import hashlib
import importlib.machinery
import importlib.util
import os
import sys
from collections.abc import Iterable, Iterator
from typing import NamedTuple

from ..core.errors import MODULE, Code
from ..core.filemessages import Import
from .compilers import artifacts
from .ownership import is_installed, is_own
from .stored import stored

# Workers compare the versions and the first gradient of these libraries.
COMPUTING = ("numpy", "torch", "torchgen", "functorch", "jax", "jaxlib")
OF_PYTHON = ("__main__", "__mp_main__", MODULE, "ringleader_lane", *sys.stdlib_module_names)
STANDARD = os.path.join(os.path.dirname(os.__file__), "")
WITHOUT_CODE = ("__pycache__", "tests")  # folders of a package


def locate_package(name: str) -> list[str]:
    """Returns the file of a module, or the folders of a package, without importing it."""
    with contextlib.suppress(ImportError, ValueError):
        if spec := importlib.util.find_spec(name):
            places = list(spec.submodule_search_locations or [spec.origin or ""])
            found = (os.path.abspath(place) for place in places if os.path.exists(place))
            return [place for place in found if place not in artifacts]
    return []


def list_code(place: str) -> Iterator[str]:
    """Yields the files with code. An installed extension may be built for each machine."""
    kinds = (".py",) if is_installed(place) else (".py", *importlib.machinery.EXTENSION_SUFFIXES)
    if place.endswith(kinds):
        yield place
    for folder, inner, files in os.walk(place):
        inner[:] = sorted(n for n in inner if n.isidentifier() and n not in WITHOUT_CODE)
        yield from (os.path.join(folder, name) for name in sorted(files) if name.endswith(kinds))


def read_code(place: str) -> Iterator[tuple[str, bytes]]:
    for path in list_code(place):
        with contextlib.suppress(OSError):
            yield os.path.relpath(path, place), stored.read_file(path)


def hash_package(name: str) -> str:
    """Returns a hash of a package's code, or "" if this machine has no such package."""
    places = locate_package(name) if name.isidentifier() else []
    return stored.hash_package(name) or hash_places(places)


def hash_places(places: list[str]) -> str:
    digest = hashlib.sha256()
    for path, text in (found for place in places for found in read_code(place)):
        digest.update(f"{path}\0{len(text)}\0".encode(errors="replace") + text)
    return digest.hexdigest() if places else ""


def describe_loose(name: str, path: str) -> dict[str, Import]:
    """Describes a module that is being loaded, if no import statement would find it."""
    if is_own(path) or is_installed(path) or path == Code.file or path.startswith(STANDARD):
        return {}
    if path in artifacts:
        return {}
    package = name.partition(".")[0]
    roots = (os.path.join(os.path.abspath(root), package) for root in sys.path)
    if package in sys.modules and any(path.startswith(root) for root in roots):
        return {}
    return {f"{name} ({os.path.basename(path)})": {"hash": hash_places([path]), "direct": True}}


class Imported(NamedTuple):
    """A module that some code may import, or an attribute of one."""

    name: str
    level: int = 0  # the dots before a relative name
    is_call: bool = False  # of import_module, instead of a statement


@functools.cache
def parse_imports(text: bytes) -> list[Imported]:
    """Returns the imports in a module, also those in its functions."""
    found: list[Imported] = []
    with contextlib.suppress(SyntaxError, ValueError):  # its import would fail too
        has_calls = b"import_module" in text or b"__import__" in text
        walk = ast.walk if has_calls else walk_statements
        for node in walk(ast.parse(text)):
            if isinstance(node, ast.Import):
                found += (Imported(alias.name) for alias in node.names)
            elif isinstance(node, ast.ImportFrom):
                names = (f"{node.module or ''}.{alias.name}".strip(".") for alias in node.names)
                found += (Imported(name, node.level) for name in names)
            elif isinstance(node, ast.Call) and (name := read_import_call(node)):
                found.append(Imported(name, is_call=True))
    return found


def walk_statements(tree: ast.AST) -> Iterator[ast.AST]:
    """Is ast.walk without the expressions, which are most of a module."""
    pending = [tree]
    while pending:
        yield (node := pending.pop())
        for field in ("body", "orelse", "finalbody", "handlers", "cases"):
            pending += getattr(node, field, ())


def read_import_call(call: ast.Call) -> str:
    """Returns the name in a call such as import_module("lab.metrics"), or ""."""
    match call:
        case ast.Call(
            ast.Name("import_module" | "__import__") | ast.Attribute(attr="import_module"),
            [ast.Constant(str(name))],
        ):
            return name
    return ""


def name_imports(text: bytes) -> Iterator[str]:
    """Yields the top-level packages of the import statements in a module, also in its functions."""
    return (i.name.partition(".")[0] for i in parse_imports(text) if not i.level and not i.is_call)


def is_foreign(name: str, before: Iterable[str]) -> bool:
    if name in OF_PYTHON or name in COMPUTING or name in before or not name.isidentifier():
        return False
    places = locate_package(name)
    return bool(places) and not any(is_own(os.path.join(place, "")) for place in places)


def list_imports(texts: Iterable[bytes], before: set[str]) -> dict[str, Import]:
    """Returns the packages that a program has imported, or that its functions may import.

    texts are the program and its own modules. before are the modules that Python has imported at
    its start. An import is direct unless only installed packages have it.
    """
    loaded = {name for name in list(sys.modules) if is_foreign(name, before)}
    pending = [name for text in texts for name in name_imports(text)]
    pending += (name for name in loaded if not all(map(is_installed, locate_package(name))))
    direct = set()
    while pending:
        if (name := pending.pop()) not in direct and is_foreign(name, ()):
            direct.add(name)
            for place in (place for place in locate_package(name) if not is_installed(place)):
                pending += (other for _, text in read_code(place) for other in name_imports(text))
    return {n: {"hash": hash_package(n), "direct": n in direct} for n in sorted(loaded | direct)}
