"""The files and folders that a program looks at while it is opened. Errors name them."""

from __future__ import annotations

import contextlib
import functools
import operator
import os
import sys
from collections.abc import Callable, Iterator
from typing import Any

from ..core.filemessages import DataFile
from .accesses import accesses
from .compilers import artifacts, record_artifact
from .filehashes import add_hashes
from .imports import STANDARD
from .mappings import record_lock, spare_mapped
from .ownership import find_caller, is_installed
from .stored import stored

MAX_PATHS = 1000
EVENTS = frozenset(("open", "os.listdir", "os.scandir", "os.walk", "glob.glob"))  # of sys.audit
LISTINGS = "os.listdir", "os.scandir"
CODE = (".py", ".pyc", ".so")
KERNEL_FOLDERS = "/proc/", "/sys/"
SYSTEM_FOLDERS = ("/etc/", "/run/secrets/", "/var/run/", "/usr/lib/", "/usr/share/zoneinfo/")

seen_paths: dict[str, bool] = {}  # in order, as the program has spelled them; True: it was read
written_paths: set[str] = set()  # those of seen_paths that the program creates or replaces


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


def describe_data_files(main: str) -> list[DataFile]:
    """Describes the files that the program in the file main has read.

    Files that it writes itself, such as locks, are left out: they change whenever it is opened.
    """
    written = {os.path.abspath(path) for path in written_paths}
    files: list[DataFile] = []
    for path in dict.fromkeys(list_read()):
        if path in written or path.startswith(SYSTEM_FOLDERS):
            continue
        with contextlib.suppress(OSError):  # it has just been removed
            status = os.stat(path)
            if abs(status.st_mtime_ns) < 2**63:  # the worker has 64 bits for a time
                size, time = status.st_size, status.st_mtime_ns
                files.append(DataFile(path=path, size=size, modified_ns=time, blocks="", whole=""))
    with contextlib.suppress(FileNotFoundError):  # the working directory has been removed
        add_hashes(files, [os.path.dirname(main), os.curdir])
    return files
