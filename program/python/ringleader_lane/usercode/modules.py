"""The modules in a program's folder, which are part of the job's code."""

from __future__ import annotations

import contextlib
import hashlib
import io
import linecache
import os
import sys
from collections.abc import Callable, Iterator
from importlib.machinery import SourceFileLoader
from importlib.util import decode_source
from types import CodeType

from ..core.errors import Code, Refused
from ..core.filemessages import Import
from ..core.gate import pass_gate
from .accesses import accesses
from .comparing import compare_late_import
from .compilers import record_artifact, watch_extensions
from .imports import describe_loose, list_imports, parse_imports
from .ownership import COMPILERS, is_installed, is_own, is_portable
from .stored import stored


class Modules:
    """Records the program's modules that are imported, and refuses edited ones without a copy."""

    def __init__(self, file: str, submitted: dict[str, str]) -> None:
        """submitted has the beginning of the SHA-256 of files, by their path relative to file."""
        self.file, self.submitted = file, submitted
        self.imported: dict[str, bytes] = {}  # by path
        self.before = set(sys.modules)
        self.loose: dict[str, Import] = {}  # the modules that were loaded by their paths
        self.outside: dict[str, bytes] = {}  # like imported, for portable modules in other folders
        self.origins: dict[str, set[str]] = {}  # the paths of all loaded modules, by name
        get_code = SourceFileLoader.get_code

        def check_and_get_code(loader: SourceFileLoader, name: str) -> CodeType | None:
            path = os.path.abspath(loader.path)
            self.origins.setdefault(loader.name, set()).add(path)
            if is_generated(loader.name, path):
                accesses.written.add(path)
            elif is_portable(path):
                pass_gate()
            self.check_module(path)
            if not is_installed(path) and loader.name.startswith(COMPILERS):
                record_artifact(path)
            self.loose.update(describe_loose(loader.name, path))
            if stored.serves(path):
                return load_stored(loader.path, lambda: get_code(loader, name))
            return get_code(loader, name)

        SourceFileLoader.get_code = check_and_get_code  # type: ignore[assignment,method-assign]
        watch_extensions()

    def name_file(self, path: str) -> str:
        return os.path.relpath(path, os.path.dirname(self.file))

    def check_module(self, path: str) -> None:
        if path == self.file or not is_portable(path):
            return
        text = stored.read_file(path)
        compare_late_import(path)
        if not is_own(path):
            self.outside[path] = text
            return
        self.imported[path] = text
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

    def read_modules(self, source: str, follows_calls: bool = False) -> dict[str, bytes]:
        texts = {**self.imported, self.file: source.encode()}
        unread = list(texts)
        while unread:
            path = unread.pop()
            for other in self.find_imports(path, texts[path], follows_calls):
                if other not in texts and os.access(other, os.R_OK):
                    texts[other] = stored.read_file(other)
                    unread.append(other)
        return texts

    def find_imports(self, path: str, text: bytes, follows_calls: bool) -> Iterator[str]:
        """Yields the files of the folder that the imports of a module may mean."""
        roots = [r for r in map(os.path.abspath, sys.path) if is_own(r + "/")]
        for name, level, is_call in parse_imports(text):
            if follows_calls or not is_call:
                for start in [os.path.normpath(path + "/.." * level)] if level else roots:
                    yield from filter(is_own, list_files(start, name))


def find_template_folder() -> str:
    """Returns the temporary folder in which PyTorch writes a module when it is imported, or ""."""
    generator = sys.modules.get("torch.distributed.nn.jit.instantiator")
    return getattr(generator, "INSTANTIATED_TEMPLATE_DIR_PATH", "")


def is_generated(name: str, path: str) -> bool:
    """Recognizes the modules that PyTorch writes during a step, when no audit hook is watching."""
    is_template = os.path.dirname(path) == find_template_folder()
    return is_template or (name.startswith("torch._inductor.") and is_portable(path))


def cache_lines(file: str, text: bytes) -> None:
    linecache.cache[file] = len(text), None, io.StringIO(decode_source(text)).readlines(), file


def load_stored(file: str, load_live: Callable[[], CodeType | None]) -> CodeType | None:
    """Returns the code of a stored module, and makes tracebacks show its lines."""
    path = os.path.abspath(file)
    text = stored.read_file(path)
    cache_lines(file, text)
    if not stored.differs(path):  # its cached bytecode saves the compilation
        with contextlib.suppress(OSError, SyntaxError):  # it is being edited at this moment
            code = load_live()
            if not stored.differs(path):
                return code
    return compile(text, file, "exec", dont_inherit=True)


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
