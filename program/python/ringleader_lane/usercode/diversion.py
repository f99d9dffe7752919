"""Keeps a replay from overwriting what the run's callbacks have written, such as a best model.

Hooks have to run in a replay, because they may change the weights. So their writes go to copies in
a temporary folder. This is no sandbox: native code and other programs reach the real files.
"""

from __future__ import annotations

import builtins
import contextlib
import functools
import hashlib
import io
import os
import shutil
import sys
import tempfile
from collections.abc import Callable
from typing import Any

from ..core.patching import replace_attributes
from .ownership import find_caller

PATCHES = contextlib.ExitStack()  # never closed: the patches last as long as the process


def is_called_by_user() -> bool:
    """Looks at the caller of a patch, also through a thin layer such as pathlib or numpy.save."""
    with contextlib.suppress(ValueError):  # the stack has ended
        for depth in (3, 4, 5):  # beyond find_target and the patch
            if find_caller(depth).is_users():
                return True
    return False


class Diversion:
    """Maps paths to their copies. The folder holds all of its state, so forks share it."""

    def __init__(self, folder: str) -> None:
        self.folder = folder
        self.began = os.stat(folder).st_ctime_ns
        self.temporary = os.path.realpath(tempfile.gettempdir()) + "/"
        self.is_loading = True

    def name_copy(self, path: Any) -> str:
        name = hashlib.sha256(os.fsencode(os.path.realpath(path))).hexdigest()
        return os.path.join(self.folder, name)

    def is_older(self, path: Any) -> bool:
        """Tells whether a file, or one in a folder, was last changed before the replay."""
        if os.path.isdir(path) and not os.path.islink(path):
            return any(self.is_older(os.path.join(path, name)) for name in os.listdir(path))
        return os.path.exists(path) and os.stat(path).st_ctime_ns < self.began

    def find_source(self, path: Any) -> Any:
        """Returns the file to read in place of path, which may also be an open file."""
        if isinstance(path, (str, bytes, os.PathLike)) and os.path.exists(self.name_copy(path)):
            return self.name_copy(path)
        return path

    def find_target(self, path: Any) -> Any:
        """Returns the file to write in place of path, which may also be an open file."""
        if not isinstance(path, (str, bytes, os.PathLike)):
            return path
        real = os.fsdecode(os.path.realpath(path))
        if os.path.exists(path):
            is_diverted = os.path.isfile(path) and self.is_older(path)
        else:
            # Native code may read prepared data, temporary files and the caches of libraries.
            is_needed = self.is_loading or real.startswith(self.temporary)
            is_diverted = not is_needed and is_called_by_user()
        if is_diverted and not real.startswith(("/proc/", "/sys/")):
            return self.name_copy(path)
        return self.find_source(path)

    def wrap_open(self, plain: Callable[..., Any]) -> Callable[..., Any]:
        def open_file(file: Any, mode: str = "r", *arguments: Any, **options: Any) -> Any:
            if not set(mode) & set("wax+"):
                return plain(self.find_source(file), mode, *arguments, **options)
            target = self.find_target(file)
            is_first_write = target is not file and not os.path.exists(target)
            if is_first_write and "w" not in mode and os.path.exists(file):
                with plain(file, "rb") as original, plain(target, "wb") as copy:
                    shutil.copyfileobj(original, copy)
            return plain(target, mode, *arguments, **options)

        return functools.partial(open_file)  # like a builtin, it never becomes a bound method

    def wrap_remove(self, plain: Callable[..., None]) -> Callable[..., None]:
        def remove(path: Any, *arguments: Any, **options: Any) -> None:
            if options.get("dir_fd") is not None:
                plain(path, *arguments, **options)
            elif not self.is_older(path):
                plain(self.find_source(path), *arguments, **options)

        return functools.update_wrapper(functools.partial(remove), plain)

    def wrap_rename(self, plain: Callable[..., None]) -> Callable[..., None]:
        def rename(src: Any, dst: Any, **options: Any) -> None:
            source = self.find_source(src)
            is_diverted = source is not src or self.is_older(src) or self.is_older(dst)
            if is_diverted and os.path.isfile(source) and not options:
                shutil.copyfile(source, self.name_copy(dst))
                os.remove(src)
            else:
                plain(src, dst, **options)

        return functools.partial(rename)

    def end_loading(self) -> None:
        """Runs in each fork. torch.save opens its file in C++, so it needs a patch of its own."""
        self.is_loading = False
        torch = sys.modules.get("torch")
        if torch is None:
            return
        plain = torch.save

        def save(obj: Any, f: Any, *arguments: Any, **options: Any) -> None:
            plain(obj, self.find_target(f), *arguments, **options)

        PATCHES.enter_context(replace_attributes(torch, save=save))


def divert_writes(folder: str) -> None:
    """Patches this process and its forks. The folder must be new."""
    diversion = Diversion(folder)
    open_file = diversion.wrap_open(open)
    remove = diversion.wrap_remove(os.remove)
    rename = diversion.wrap_rename(os.replace)
    for patch in (
        replace_attributes(builtins, open=open_file),
        replace_attributes(io, open=open_file),
        replace_attributes(os, remove=remove, unlink=remove, rename=rename, replace=rename),
        replace_attributes(shutil, rmtree=diversion.wrap_remove(shutil.rmtree)),
    ):
        PATCHES.enter_context(patch)
    os.register_at_fork(after_in_child=diversion.end_loading)
