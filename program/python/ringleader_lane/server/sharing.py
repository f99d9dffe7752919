"""What decides whether the workers of a local run may use clones of one loader.

A clone must behave like a loader that its worker has started. It has the loader's memory to itself,
but shares whatever the loading has created outside of that memory.
"""

from __future__ import annotations

import ctypes
import os
import shutil
import stat

from ..core.copies import OWN_MEMORY, list_files
from ..core.loanmessages import Sharing
from ..usercode.accesses import accesses
from ..usercode.modules import find_template_folder
from ..usercode.variables import has_asked_for_job

# See unshare(2) and mount(2).
CLONE_NEWNS = 0x20000
MS_BIND, MS_REC, MS_SLAVE = 0x1000, 0x4000, 0x80000

DELETED = " (deleted)"  # Linux ends the path of a file without a name with this
# Ringleader's own files, and those of the shell, which each worker would inherit too.
EARLIER_FILES = frozenset(list_files())


def describe_sharing() -> Sharing:
    checks = has_children, has_private_files, has_shared_memory, has_temporary_files
    return {
        "needs_job": has_asked_for_job(),
        "is_stale": accesses.has_changed_input(),
        "is_exclusive": any(check() for check in checks),
    }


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


class ScriptFolder:
    """The temporary folder of a script's outputs, whose path the script's objects have.

    Each worker runs the callbacks, and expects the folder as the loading has left it.
    """

    def __init__(self, path: str) -> None:
        self.path = path
        self.loaded = f"{path}-loaded"
        self.is_used = False  # a clone has had the folder itself

    def prepare_clone(self, is_guest: bool) -> None:
        """Runs in the loader. A clone that is no guest follows one that has ended."""
        if not os.path.exists(self.loaded):
            shutil.copytree(self.path, self.loaded, symlinks=True)
        if is_guest:
            return
        if self.is_used:
            empty_folder(self.path)  # to remove the folder itself would undo the guests' mounts
            shutil.copytree(self.loaded, self.path, symlinks=True, dirs_exist_ok=True)
        self.is_used = True

    def mount_copy(self) -> None:
        """Runs in a guest, and gives it a copy of the folder under the same path."""
        own = f"{self.path}-{os.getpid()}"
        shutil.copytree(self.loaded, own, symlinks=True)
        libc = ctypes.CDLL(None, use_errno=True)
        libc.mount.argtypes = [ctypes.c_char_p] * 3 + [ctypes.c_ulong, ctypes.c_void_p]
        check_call(libc.unshare(CLONE_NEWNS))
        check_call(libc.mount(None, b"/", None, MS_REC | MS_SLAVE, None))  # no mount spreads
        check_call(libc.mount(os.fsencode(own), os.fsencode(self.path), None, MS_BIND, None))


def check_call(result: int) -> None:
    if result != 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))


def empty_folder(path: str) -> None:
    for entry in os.scandir(path):
        if entry.is_dir(follow_symlinks=False):
            shutil.rmtree(entry.path)
        else:
            os.remove(entry.path)
