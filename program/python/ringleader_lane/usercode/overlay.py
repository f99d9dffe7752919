"""A copy-on-write view of the file system, in which a replay changes none of the user's files."""

from __future__ import annotations

import errno
import os
import shutil
from collections.abc import Iterable
from typing import NamedTuple

REMOVED = ".rl-gone"  # the suffix of a marker that hides an original, and everything below it
MAX_LINKS = 40  # in one path, as in Linux


def make_error(code: int, path: str) -> OSError:
    return OSError(code, os.strerror(code), path)


def is_folder(path: str) -> bool:
    return os.path.isdir(path) and not os.path.islink(path)


def name_prefixes(folders: Iterable[str]) -> tuple[str, ...]:
    return tuple(os.path.join(os.path.realpath(folder), "") for folder in folders)


class Place(NamedTuple):
    """An absolute path without links, and the path of its copy. Neither has to exist."""

    original: str
    copy: str
    is_hidden: bool  # the replay has removed the original, or a folder above it

    def enter(self, name: str) -> Place:
        copy = os.path.join(self.copy, name)
        is_hidden = self.is_hidden or os.path.lexists(copy + REMOVED)
        return Place(os.path.join(self.original, name), copy, is_hidden)

    def find_current(self) -> str:
        """Returns the path to read. A folder that exists on both sides is its original."""
        has_copy = os.path.lexists(self.copy) and not is_folder(self.original)
        return self.copy if self.is_hidden or has_copy else self.original

    def exists(self) -> bool:
        return os.path.lexists(self.find_current())

    def list_names(self) -> list[str]:
        """Keeps the order of the originals, on which the order of a data set may depend."""
        names = os.listdir(self.find_current())
        if not os.path.isdir(self.copy):
            return names
        merged = dict.fromkeys(names + os.listdir(self.copy))
        return [name for name in merged if not name.endswith(REMOVED) and self.enter(name).exists()]


class Overlay:
    """Keeps changes in a tree of copies. All of its state is on disk, so forks share it.

    Paths below `writable` are changed in place. So are paths below `caches`, unless they existed
    before the replay. The methods expect the unpatched functions of os.
    """

    def __init__(self, folder: str, writable: Iterable[str], caches: Iterable[str]) -> None:
        self.root = Place("/", os.path.join(os.path.realpath(folder), "copies"), False)
        self.began = os.stat(folder).st_ctime_ns
        self.writable = name_prefixes([*writable, "/proc", "/sys"])
        self.caches = name_prefixes(caches)

    def has_changes(self) -> bool:
        return os.path.exists(self.root.copy)

    def find_place(self, path: str, follow: bool = True) -> Place:
        """Resolves a path as the kernel would if the changes were real.

        Without `follow`, a link at the end of the path stands for itself.
        """
        absolute = path if os.path.isabs(path) else os.path.join(os.getcwd(), path)
        pending = absolute.removeprefix(self.root.copy).rstrip("/").split("/")
        trail = [self.root]
        links = 0
        while pending:
            name = pending.pop(0)
            if name == ".." and len(trail) > 1:
                trail.pop()
            if name in ("", ".", ".."):
                continue
            place = trail[-1].enter(name)
            current = place.find_current()
            # Only the kernel can follow the links in /proc, which may lead to pipes.
            if (
                not (pending or follow)
                or current.startswith("/proc/")
                or not os.path.islink(current)
            ):
                trail.append(place)
                continue
            links += 1
            if links > MAX_LINKS:
                raise make_error(errno.ELOOP, path)
            target = os.readlink(current).removeprefix(self.root.copy)
            pending = target.split("/") + pending
            if os.path.isabs(target):
                trail = [self.root]
        return trail[-1]

    def is_older(self, path: str) -> bool:
        """Tells whether a file, or one in a folder, was last changed before the replay."""
        if is_folder(path):
            return any(self.is_older(os.path.join(path, name)) for name in os.listdir(path))
        return os.path.lexists(path) and os.lstat(path).st_ctime_ns < self.began

    def is_protected(self, place: Place) -> bool:
        path = os.path.join(place.original, "")
        if place.is_hidden or os.path.lexists(place.copy):
            return True
        if path.startswith(self.writable):
            return False
        return not path.startswith(self.caches) or self.is_older(place.original)

    def prepare_copy(self, place: Place) -> None:
        """Creates the folder for a copy, provided that the replay sees a folder there."""
        parent = self.find_place(os.path.dirname(place.original))
        if not os.path.isdir(parent.find_current()):
            raise make_error(errno.ENOTDIR if parent.exists() else errno.ENOENT, place.original)
        os.makedirs(parent.copy, exist_ok=True)

    def find_target(self, place: Place, keep: bool) -> str:
        """Returns the path to change. With `keep`, it has the present content."""
        current = place.find_current()
        is_special = os.path.exists(current) and not (
            os.path.isfile(current) or os.path.isdir(current)
        )
        if is_special or not self.is_protected(place):
            return current
        self.prepare_copy(place)
        if is_folder(current):
            os.makedirs(place.copy, exist_ok=True)
        elif keep and current != place.copy and place.exists():
            shutil.copy2(current, place.copy, follow_symlinks=False)
        return place.copy

    def find_new(self, place: Place) -> str:
        """Returns the path at which to create something that must not exist yet."""
        if place.exists():
            raise make_error(errno.EEXIST, place.original)
        return self.find_target(place, keep=False)

    def remove_tree(self, place: Place) -> None:
        """Removes a file, a link, or a folder with its content."""
        if not place.exists():
            raise make_error(errno.ENOENT, place.original)
        path = place.original
        if self.is_protected(place):
            path = place.copy
            self.prepare_copy(place)
            if os.path.lexists(place.original):
                open(path + REMOVED, "wb").close()
        if is_folder(path):
            shutil.rmtree(path)
        elif os.path.lexists(path):
            os.remove(path)

    def remove_file(self, place: Place) -> None:
        if is_folder(place.find_current()):
            raise make_error(errno.EISDIR, place.original)
        self.remove_tree(place)

    def remove_folder(self, place: Place) -> None:
        if os.path.islink(place.find_current()):
            raise make_error(errno.ENOTDIR, place.original)
        if place.list_names():
            raise make_error(errno.ENOTEMPTY, place.original)
        self.remove_tree(place)

    def rename_tree(self, source: Place, target: Place) -> None:
        if not self.is_protected(source) and not self.is_protected(target):
            os.replace(source.original, target.original)
            return
        if not source.exists():
            raise make_error(errno.ENOENT, source.original)
        if source == target:
            return
        if target.original.startswith(source.original + "/"):
            raise make_error(errno.EINVAL, target.original)
        if target.exists() and is_folder(source.find_current()):
            self.remove_folder(target)
        elif target.exists():
            self.remove_file(target)
        self.move_content(source, self.find_new(self.find_place(target.original, follow=False)))
        if source.exists():
            self.remove_tree(source)

    def move_content(self, source: Place, path: str) -> None:
        """Moves copies, which may still be open for writing, and copies originals."""
        current = source.find_current()
        if is_folder(current):
            os.mkdir(path)
            for name in source.list_names():
                self.move_content(source.enter(name), os.path.join(path, name))
        elif current == source.copy:
            shutil.move(current, path)
        else:
            shutil.copy2(current, path, follow_symlinks=False)
