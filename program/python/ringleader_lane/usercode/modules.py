"""The modules in a program's folder, which are part of the job's code."""

from __future__ import annotations

import ast
import hashlib
import os
import sys
from collections.abc import Iterator
from importlib.machinery import SourceFileLoader
from types import CodeType

from ..core.errors import Code, Refused
from ..core.messages import Import
from .imports import describe_loose, list_imports
from .ownership import is_own


class Modules:
    """Records the program's modules that are imported, and refuses those that were edited."""

    def __init__(self, file: str, submitted: dict[str, str]) -> None:
        """submitted has the beginning of the SHA-256 of files, by their path relative to file."""
        self.file, self.submitted = file, submitted
        self.imported: dict[str, bytes] = {}  # by path
        self.before = set(sys.modules)
        self.loose: dict[str, Import] = {}  # the modules that were loaded by their paths
        get_code = SourceFileLoader.get_code

        def check_and_get_code(loader: SourceFileLoader, name: str) -> CodeType | None:
            self.check_module(os.path.abspath(loader.path))
            self.loose.update(describe_loose(loader.name, os.path.abspath(loader.path)))
            return get_code(loader, name)

        SourceFileLoader.get_code = check_and_get_code  # type: ignore[assignment,method-assign]

    def name_file(self, path: str) -> str:
        return os.path.relpath(path, os.path.dirname(self.file))

    def check_module(self, path: str) -> None:
        if path == self.file or not is_own(path):
            return
        with open(path, "rb") as module:
            text = self.imported[path] = module.read()
        name = self.name_file(path)
        if not hashlib.sha256(text).hexdigest().startswith(self.submitted.get(name, "")):
            raise Refused(
                f"imports the module {name}, which has changed since the job was submitted; want "
                "it as it was, or what.program.project, with which a job takes its modules along",
                local=True,
            )

    def hash_modules(self, source: str) -> dict[str, str]:
        """Returns the SHA-256 of the modules that are imported, or that a function may import."""
        texts = self.read_modules(source)
        del texts[self.file]
        return {self.name_file(p): hashlib.sha256(text).hexdigest() for p, text in texts.items()}

    def list_imports(self, source: str) -> dict[str, Import]:
        """Returns the packages from outside of the program's folder."""
        return list_imports(self.read_modules(source).values(), self.before)

    def read_modules(self, source: str) -> dict[str, bytes]:
        texts = {**self.imported, self.file: source.encode()}
        unread = list(texts)
        while unread:
            path = unread.pop()
            for other in self.find_imports(path, texts[path]):
                if other not in texts and os.access(other, os.R_OK):
                    with open(other, "rb") as module:
                        texts[other] = module.read()
                    unread.append(other)
        return texts

    def find_imports(self, path: str, text: bytes) -> Iterator[str]:
        """Yields the files of the folder that the import statements of a module may mean."""
        try:
            nodes = list(ast.walk(ast.parse(text)))
        except (SyntaxError, ValueError):  # its import would fail too
            return
        roots = [r for r in map(os.path.abspath, sys.path) if is_own(r + "/")]
        for node in nodes:
            if isinstance(node, ast.Import):
                names, starts = [alias.name for alias in node.names], roots
            elif isinstance(node, ast.ImportFrom):
                names = [f"{node.module or ''}.{alias.name}".strip(".") for alias in node.names]
                package = os.path.normpath(path + "/.." * node.level)
                starts = [package] if node.level else roots
            else:
                continue
            for start in starts:
                for name in names:
                    yield from filter(is_own, list_files(start, name))


def list_files(start: str, name: str) -> Iterator[str]:
    """Yields the existing files of a module with a dotted name, and those of its packages."""
    for part in name.split("."):
        start = os.path.join(start, part)
        yield from filter(os.path.isfile, (f"{start}.py", f"{start}/__init__.py"))


def add_to_path(file: str, project: str) -> None:
    """Lets the program import its modules.

    With a project, the search begins beside the program, as in "python FILE". Without one it ends
    there, so that a neighbour named numpy.py hides nothing.
    """
    folder = os.path.dirname(file)
    Code.file = file
    Code.folder, Code.is_project = project or (folder if os.path.isabs(file) else ""), bool(project)
    if project:
        sys.path[:0] = dict.fromkeys([folder, project, os.path.join(project, "src")])
    else:
        sys.path.append(folder)
