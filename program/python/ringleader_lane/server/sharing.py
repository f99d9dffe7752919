"""What decides whether the workers of a local run may use clones of one loader.

A clone must behave like a loader that its worker has started. It has the loader's memory to itself,
but shares whatever the loading has created outside of that memory.
"""

from __future__ import annotations

import contextlib
import hashlib
import os
import stat
import sys
from collections.abc import Iterator
from importlib.machinery import SourceFileLoader
from pathlib import PurePath
from typing import Any
from uuid import UUID

from ..core.copies import OWN_MEMORY, list_files
from ..core.loanmessages import Sharing
from ..trainers.attributes.folder import hide_folder
from ..usercode.accesses import accesses
from ..usercode.modules import find_template_folder
from ..usercode.ownership import is_users_module, read_variables
from ..usercode.variables import has_asked_for_job

DELETED = " (deleted)"  # Linux ends the path of a file without a name with this
# Ringleader's own files, and those of the shell, which each worker would inherit too.
EARLIER_FILES = frozenset(list_files())
MAX_NAME = 4096  # characters of a path


class Writes:
    """Counts the bytes that this process writes, with its native code and its ended children.

    It leaves out bytecode, which only the first loader after an edit writes.
    """

    def __init__(self) -> None:
        self.bytecode = 0
        write_bytecode = SourceFileLoader.set_data

        def write_and_count(*arguments: Any, **options: Any) -> None:
            before = count_written()
            write_bytecode(*arguments, **options)
            self.bytecode += count_written() - before

        SourceFileLoader.set_data = write_and_count  # type: ignore[method-assign]

    def count_bytes(self) -> int:
        return count_written() - self.bytecode


def count_written() -> int:
    """Returns 0 if the kernel keeps no such account."""
    with contextlib.suppress(OSError), open("/proc/self/io", "rb") as file:
        return sum(int(line.split()[1]) for line in file if line.startswith(b"wchar:"))
    return 0


def describe_sharing(writes: Writes) -> Sharing:
    checks = has_children, has_private_files, has_shared_memory, has_temporary_files
    return {
        "needs_job": has_asked_for_job(),
        "is_exclusive": any(check() for check in checks),
        "inputs": hash_text(accesses.list_inputs()),
        "names": hash_text(sorted(list_names())),
        "written": writes.count_bytes(),
    }


def hash_text(value: object) -> str:
    return hashlib.sha256(ascii(value).encode()).hexdigest()


def list_names() -> Iterator[str]:
    """Yields the strings and paths among the user's globals. A process may have made up its own."""
    for module in filter(is_users_module, list(sys.modules.values())):
        for name, value in list(read_variables(module).items()):
            is_text = issubclass(type(value), (str, PurePath, UUID))
            if is_text and not name.startswith("__") and len(str(value)) <= MAX_NAME:
                yield hide_folder(str(value))


def has_children() -> bool:
    try:
        os.waitid(os.P_ALL, 0, os.WEXITED | os.WNOHANG | os.WNOWAIT)
    except ChildProcessError:
        return False
    return True


def has_private_files() -> bool:
    """Looks for sockets, pipes and nameless files that the program has left open."""
    for _, mode, path in set(list_files()) - EARLIER_FILES:
        is_nameless = path.endswith(DELETED) and not path.startswith(OWN_MEMORY)
        if stat.S_ISSOCK(mode) or stat.S_ISFIFO(mode) or is_nameless:
            return True
    return False


def has_shared_memory() -> bool:
    """Passes over semaphores, which hold no data. Every progress bar of tqdm creates one."""
    with open("/proc/self/maps", encoding="utf-8", errors="replace") as maps:
        shared = [line.rstrip("\n") for line in maps if line.split()[1] == "rw-s"]
    others = (line for line in shared if OWN_MEMORY not in line and "/dev/shm/sem." not in line)
    return any(line.endswith(DELETED) or " /dev/shm/" in line for line in others)


def has_temporary_files() -> bool:
    return any(map(os.path.lexists, accesses.temporary - {find_template_folder()}))
