"""Gives each clone of a script's loader the folder of outputs that its own loading would leave."""

from __future__ import annotations

import ctypes
import os
import shutil

# See unshare(2) and mount(2).
CLONE_NEWNS = 0x20000
MS_BIND, MS_REC, MS_SLAVE = 0x1000, 0x4000, 0x80000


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
