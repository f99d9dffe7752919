"""The files and folders that a program looks at while it is opened. Errors name them."""

from __future__ import annotations

import contextlib
import functools
import operator
import os
import re
import sys
from collections.abc import Callable, Iterator
from typing import Any

from ..core.errors import Code
from ..core.filemessages import DataFile
from .accesses import MAX_SIZE, accesses
from .compilers import artifacts, record_artifact
from .filehashes import describe_files
from .imports import STANDARD
from .mappings import record_lock, spare_mapped
from .ownership import find_caller, is_installed, is_named_by_user
from .stored import is_below, stored

MAX_PATHS = 1000
EVENTS = frozenset(("open", "os.listdir", "os.scandir", "os.walk", "glob.glob"))  # of sys.audit
LISTINGS = "os.listdir", "os.scandir"
CODE = (".py", ".pyc", ".so")
KERNEL_FOLDERS = "/proc/", "/sys/"
SYSTEM_FOLDERS = ("/etc/", "/run/secrets/", "/var/run/", "/usr/lib/", "/usr/share/zoneinfo/")
LOGIN_NAMES = re.compile("token|credential|secret|passw|login|auth|key|session", re.IGNORECASE)
MAX_LOGIN = 16 << 10  # bytes

seen_paths: dict[str, bool] = {}  # in order, as the program has spelled them; True: it was read
written_paths: set[str] = set()  # those of seen_paths that the program creates or replaces
named_paths: set[str] = set()  # the absolute paths of those that the user's own code has named


@contextlib.contextmanager
def watch_paths() -> Iterator[None]:
    """Records the paths that Python opens or lists, except for its own and those of the system."""
    prefixes = (*(p + "/" for p in (sys.prefix, sys.base_prefix)), *KERNEL_FOLDERS, "/dev/")

    def record(event: str, arguments: tuple[Any, ...]) -> None:
        if event == "os.rename":
            record_access("open", os.fsdecode(arguments[1]), os.O_WRONLY | os.O_TRUNC)
        elif event == "tempfile.mkdtemp":
            accesses.private.append(os.path.join(os.path.abspath(os.fsdecode(arguments[0])), ""))
        elif event == "fcntl.lockf":
            record_lock(*arguments[:3])
        elif event in EVENTS and isinstance(arguments[0], (str, os.PathLike)):
            path = os.fsdecode(arguments[0])
            if stored.is_own_access(path):
                return
            if event == "open" and arguments[2] & os.O_TRUNC:
                with stored.patches.suspend_patches():
                    spare_mapped(path)
            record_access(event, path, arguments[2] if event == "open" else 0)
            is_code = path.endswith(CODE) or is_installed(path + "/") or path in sys.path
            if not is_code and not path.startswith(prefixes) and len(seen_paths) < MAX_PATHS:
                only_writes = event == "open" and arguments[2] & os.O_WRONLY
                if event == "open" and path not in seen_paths and is_named_by_user(path):
                    with contextlib.suppress(OSError):  # the working directory has been removed
                        named_paths.add(os.path.abspath(path))
                seen_paths[path] = seen_paths.get(path, False) or not only_writes
                if event == "open" and arguments[2] & (os.O_CREAT | os.O_TRUNC):
                    written_paths.add(path)

    with audit_events(record):
        yield


@contextlib.contextmanager
def audit_events(record: Callable[[str, tuple[Any, ...]], None]) -> Iterator[None]:
    hook = add_audit_hook()
    before = hook.func
    hook.__setstate__((record, (), None, None))
    try:
        yield
    finally:
        hook.__setstate__((before, (), None, None))


@functools.cache
def add_audit_hook() -> Any:
    """Returns this process's only audit hook, whose function the caller replaces for a while.

    Python cannot remove a hook, and calls it for each id() and each hash of a tensor. So an unused
    hook is a function of C without an effect.
    """
    hook = functools.partial(operator.is_)
    sys.addaudithook(hook)
    return hook


def record_access(event: str, path: str, flags: int) -> None:
    """Is called by the audit hook, and must not fail the program's call."""
    accesses.children.look()
    if is_installed(path) or "__pycache__" in path or path.startswith(KERNEL_FOLDERS):
        return
    with contextlib.suppress(OSError, ValueError), stored.patches.suspend_patches():
        if event == "open" and not path.startswith(STANDARD):
            record_artifact(path)
            accesses.record_open(path, flags)
        elif event in LISTINGS and "<frozen importlib" not in find_caller(2).path:
            accesses.record_listing(path)


def advise_relative() -> str:
    """Says where a relative path of the program has led, if it has used one."""
    for path in seen_paths:
        if not os.path.isabs(path):
            return (
                f"; it looks at {path!r}, and a relative path begins at {os.getcwd()}: "
                "want one that begins at __file__, or its folder in what.program.directory"
            )
    return ""


def list_read() -> list[str]:
    """Returns the files that the program has opened for reading."""
    read = (path for path, was_read in seen_paths.items() if was_read and os.path.isfile(path))
    return [path for path in map(os.path.abspath, read) if path not in artifacts]


def describe_reads() -> dict[str, bool]:
    """Returns the files that a script's driver has only read, and whether the user named each."""
    read = set(list_read()).difference(map(os.path.abspath, written_paths))
    paths = {spelled: os.path.abspath(spelled) for spelled in seen_paths}
    return {spelled: path in named_paths for spelled, path in paths.items() if path in read}


def add_reads(reads: dict[str, bool]) -> None:
    """Counts the files of describe_reads as read by this process."""
    seen_paths.update(dict.fromkeys(reads, True))
    named_paths.update(os.path.abspath(path) for path, is_named in reads.items() if is_named)


def shorten_path(path: str) -> str:
    """Returns a path from the program's folder or the working directory, if it lies in one."""
    folders = os.path.dirname(os.path.abspath(Code.file)), accesses.directory
    inside = (os.path.relpath(path, top) for top in folders if top and is_below(path, top))
    return min(inside, key=len, default=path)


def is_comparable(path: str) -> bool:
    """Is false for the system's files, and for hidden ones other than the user's data.

    Libraries keep their records and logins there, which change without an effect on the training.
    """
    if path.startswith(SYSTEM_FOLDERS) or os.path.basename(path).startswith("."):
        return False
    if "/." not in "/" + (name := shorten_path(path)):
        return True
    if path not in named_paths:
        return False
    with contextlib.suppress(OSError):
        status = os.stat(path)
        is_login = not status.st_mode & 0o044 or LOGIN_NAMES.search(name[name.find("/.") + 1 :])
        return not is_login or status.st_size > MAX_LOGIN
    return True


def describe_data_files() -> list[DataFile]:
    """Describes the files that the program has read.

    Files that it writes itself, such as locks, are left out: they change whenever it is opened.
    """
    written = {os.path.abspath(path) for path in written_paths}
    with stored.patches.suspend_patches():
        read = (path for path in dict.fromkeys(list_read()) if path not in written)
        return describe_files(filter(is_comparable, read))


def name_shared(files: list[DataFile]) -> dict[str, str]:
    """Returns, by path, a name that is the same on all machines for the files that they must share.

    A small file that only a library has named may be its record of this machine.
    """
    if not files:
        return {}  # the working directory may have been removed
    shared = {f["path"] for f in files if f["path"] in named_paths or f["size"] > MAX_SIZE}
    compared = stored.recorded.keys()  # by comparing.py
    folder = os.path.dirname(os.path.abspath(Code.file))
    names = {os.path.abspath(spelled): os.path.normpath(spelled) for spelled in seen_paths}
    return {path: names[path].removeprefix(folder + "/") for path in shared - compared}
