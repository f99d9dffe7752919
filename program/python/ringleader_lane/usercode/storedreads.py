"""Redirects reads, stat and listings to the stored copy of a file that differs. Writes stay."""

from __future__ import annotations

import builtins
import contextlib
import functools
import io
import os
import pathlib
import sys
from collections.abc import Callable
from importlib.machinery import SourceFileLoader

from ..core.patching import patch_libraries, replace_attributes
from .accesses import WRITING, accesses, make_absolute
from .aliases import patch_aliases
from .compilers import record_artifact
from .diversion import IMITATIONS, PATCHES, Arguments, Entries, Function, Path, imitate
from .ownership import is_called_by_user, is_installed
from .stored import CODE_ROLES, stored


def find_live(path: Path, call: Arguments) -> str:
    """Returns the absolute path that a call means, or "" if it cannot be a stored file."""
    if call.get("dir_fd") is not None:
        return ""
    try:
        return make_absolute(os.fsdecode(path))
    except OSError:  # the working directory has been removed
        return ""


def is_visible(live: str) -> bool:
    """Tells whether a file is served at this time, or a folder has such a file."""
    inner = (os.path.join(live, name) for name in stored.children.get(live, ()))
    return stored.serves(live) or any(map(is_visible, inner))


def is_removed_folder(live: str) -> bool:
    """Tells whether the copy stands in for a folder. A program may fetch other folders again."""
    is_missing = live in stored.folders and not os.path.isdir(live)
    return is_missing and stored.is_in_project(live) and is_visible(live)


def for_status(path: Path, call: Arguments) -> Path:
    live = find_live(path, call)
    if live and stored.is_loading and not is_installed(live):
        with contextlib.suppress(OSError):  # the working directory has been removed
            record_artifact(live)
            accesses.record_status(os.fsdecode(path), is_called_by_user)
    folder = os.path.dirname(live)
    if folder in stored.folders and not stored.is_in_project(folder) and not os.path.isdir(folder):
        return path  # the program may test one file to learn whether the folder is there
    return redirect_path(path, live)


def redirect_path(path: Path, live: str) -> Path:
    if is_removed_folder(live):
        return stored.name_copy(stored.folders[live])
    if copy := stored.choose_file(live):
        return copy
    # The kernel cannot walk through a removed folder, even if the path leaves it again.
    start, leaves, _ = os.fsdecode(path).partition("/..")
    return live if live and leaves and is_removed_folder(find_live(start, {})) else path


def for_reading(path: Path, call: Arguments) -> Path:
    live = find_live(path, call)
    chosen = redirect_path(path, live)
    stored.unread.discard(live)  # a later change is the user's edit
    if chosen is path and stored.find_role(live) and stored.differs(live):
        stored.warn_of_content(live)
    return chosen


def for_writing(path: Path, call: Arguments) -> Path:
    """Lets the program read back what it writes, and write into a folder that it has seen."""
    live = find_live(path, call)
    if is_removed_folder(os.path.dirname(live)):
        with contextlib.suppress(OSError):  # the write reports it
            os.makedirs(os.path.dirname(live))
    if stored.find_role(live):
        accesses.written.add(live)
    return path


def for_mode(path: Path, call: Arguments) -> Path:
    only_reads = set(call.get("mode", "r")).isdisjoint("wax+")
    return for_reading(path, call) if only_reads else for_writing(path, call)


def for_flags(path: Path, call: Arguments) -> Path:
    return for_writing(path, call) if call.get("flags", 0) & WRITING else for_reading(path, call)


def list_names(folder: str) -> list[str] | None:
    """Returns what a folder has for the job, or None if that is what the disk has."""
    if folder not in stored.children:
        return None
    try:
        found = os.listdir(folder)
    except OSError:
        found = []
    removed = sorted(stored.children[folder].difference(found))
    names = found + [name for name in removed if is_visible(os.path.join(folder, name))]
    listing = stored.index.get("listings", {}).get(stored.folders[folder])
    if listing and stored.serves(os.path.join(folder, listing[0])):
        names = follow_listing(folder, names, listing)
    return None if names == found else names


def follow_listing(folder: str, names: list[str], listing: list[str]) -> list[str]:
    """Restores the order of the stored files, and hides new files with their extensions."""
    known = set(listing)
    extensions = {os.path.splitext(name)[1] for name in listing}

    def is_new(name: str) -> bool:
        path = os.path.join(folder, name)
        if name in known or name.startswith(".") or os.path.splitext(name)[1] not in extensions:
            return False
        if not os.path.isfile(path):
            return False
        if stored.is_machines_own(path):
            stored.warn_of_content(path)
            return False
        return True

    order = iter(listing)
    return [next(order) if name in known else name for name in names if not is_new(name)]


def wrap_listing(plain: Function, present: Callable[[str, list[str]], object]) -> Function:
    def list_folder(path: Path | int | None = ".") -> object:
        if stored.patches.is_suspended or not isinstance(path, (str, os.PathLike)) or not path:
            return plain(path)
        with stored.patches.suspend_patches():
            names = list_names(find_live(path, {}))
        if names is None:
            return plain(path)
        sys.audit("os.listdir", path)  # as plain would: unstored files may be missing from it
        return present(os.fspath(path), names)

    return imitate(plain, list_folder)


def needs_redirection() -> bool:
    """Is false if the import hooks are enough, because the job has only unchanged code."""
    roles = set(stored.roles.values())
    if not all(path.endswith(".py") for path in stored.compared):
        return True  # comparing.py must know where the program has looked for these
    if roles == {"main"} and not os.path.isdir(os.path.dirname(stored.index["main"])):
        return False
    if roles - {*CODE_ROLES, "marker"}:
        return True
    return any(stored.differs(stored.name_live(path)) for path in stored.roles)


def may_store_data(file: str, project: str) -> bool:
    """Is false if a job can store only code, because it has neither a project nor a repository."""
    folders = (*pathlib.Path(file).parents, *pathlib.Path(file).resolve().parents)
    return bool(project) or any(os.path.lexists(folder / ".git") for folder in folders)


@functools.cache
def serve_reads() -> None:
    """Patches this process and its forks, once."""
    divert = stored.patches.divert_paths
    for module in (builtins, io):
        divert(module, "open", file=for_mode, mode=None)
    divert(io, "open_code", path=for_reading)
    divert(os, "open", path=for_flags, flags=None)
    for name in ("stat", "lstat", "statx", "access", "chdir", "listxattr", "getxattr"):
        divert(os, name, path=for_status)
    for name in ("mkdir", "remove", "unlink"):
        divert(os, name, path=for_writing)
    for name in ("rename", "replace"):
        divert(os, name, src=for_writing, dst=for_writing)
    listdir = wrap_listing(os.listdir, lambda _, names: names)
    scandir = wrap_listing(os.scandir, Entries)
    PATCHES.enter_context(replace_attributes(os, listdir=listdir, scandir=scandir))
    patch_aliases(IMITATIONS)
    patch_package_data()
    divert_imported = stored.patches.divert_imported
    patch_libraries(
        {
            "safetensors": lambda m: divert_imported(m, "safe_open", filename=for_reading),
            "tokenizers": lambda m: divert(m.Tokenizer, "from_file", path=for_reading),
        }
    )


def patch_package_data() -> None:
    """Covers pkgutil.get_data, whose loader keeps its own reference to open."""
    plain = SourceFileLoader.get_data

    def get_data(loader: SourceFileLoader, path: str) -> bytes:
        # Python would cache the bytecode of a module's copy as that of the live file.
        if not path.endswith((".py", ".pyc")):
            with stored.patches.suspend_patches():
                path = os.fsdecode(for_reading(path, {}))
        return plain(loader, path)

    PATCHES.enter_context(replace_attributes(SourceFileLoader, get_data=get_data))
