"""Records which files the loading of a program reads, writes and lists, by absolute path."""

from __future__ import annotations

import collections
import contextlib
import itertools
import os
import pathlib
import resource
import stat
import sys
import time
import traceback
from collections.abc import Callable

MAX_SIZE = 1 << 20  # bytes; a larger file is data
MAX_PATHS = 100_000  # beyond these, a path is recorded only if few others are of its kind
RESERVED_PATHS = 10_000  # the room for those
FEW = 16
MAX_REMEMBERED = 16 << 20  # bytes
FILE_CLOCK = 5  # CLOCK_REALTIME_COARSE, from which Linux takes the times of files
WRITING = os.O_WRONLY | os.O_RDWR | os.O_CREAT | os.O_TRUNC


def make_absolute(path: str) -> str:
    """Is abspath, except that ".." behind a link leads where the kernel goes."""
    absolute = os.path.abspath(path)
    if "/.." not in path:
        return absolute
    real = os.path.realpath(path)
    return absolute if real == os.path.realpath(absolute) else real


def read_content(path: str, limit: int | None = None) -> bytes | None:
    """Returns None unless the path leads to a readable, regular file within the limit."""
    try:
        status = os.stat(path)
        if not stat.S_ISREG(status.st_mode) or (limit is not None and status.st_size > limit):
            return None
        with open(path, "rb", buffering=0) as file:
            return file.read()
    except (OSError, ValueError):
        return None


def classify_path(path: str) -> tuple[str, int]:
    """Returns a file's kind: its extension and its depth. A number is no extension."""
    extension = os.path.splitext(path)[1]
    return extension if extension[1:2].isalpha() else "", path.count("/")


def is_resolving() -> bool:
    """Tells whether realpath is the caller, whose answer is the same for a missing file."""
    frames = itertools.islice(traceback.walk_stack(sys._getframe()), 8)
    return any(
        frame.f_globals is vars(os.path) and frame.f_code.co_name.endswith("realpath")
        for frame, _ in frames
    )


class Children:
    """Finds the times at which this process has had a child, as exactly as it is asked."""

    def __init__(self) -> None:
        self.times: list[tuple[int, int]] = []  # beginnings and ends, in nanoseconds
        self.looked = time.clock_gettime_ns(FILE_CLOCK)
        self.faults = resource.getrusage(resource.RUSAGE_CHILDREN).ru_minflt  # of ended ones

    def look(self) -> None:
        since, before = self.looked, self.faults
        self.looked = time.clock_gettime_ns(FILE_CLOCK)
        self.faults = resource.getrusage(resource.RUSAGE_CHILDREN).ru_minflt
        try:
            os.waitid(os.P_ALL, 0, os.WEXITED | os.WNOHANG | os.WNOWAIT)
        except ChildProcessError:
            if self.faults == before:
                return
        if self.times and self.times[-1][1] >= since:
            since = self.times.pop()[0]
        self.times.append((since, time.time_ns()))

    def may_have_changed(self, status: os.stat_result) -> bool:
        """Goes by the ctime, since `cp -p` and tar keep an old mtime."""
        self.look()
        return any(since <= status.st_ctime_ns <= until for since, until in self.times)


class Accesses:
    """The audit hook in paths.py fills this in.

    Its memory has a fixed limit. A data set has many files of one kind, so the last part of the
    room is reserved for rare kinds, such as a configuration that is read after the data.
    """

    def __init__(self) -> None:
        self.directory = ""  # the working directory in which the loading began
        self.began = 0  # the time of that, in nanoseconds
        self.read: set[str] = set()
        self.written: set[str] = set()
        self.listed: set[str] = set()
        self.relative: set[str] = set()  # the files that were named from that directory
        # Those of written that it has made anew, without reading them first: caches, for example.
        self.built: set[str] = set()
        # The value of count when each of built was made, and when each folder was last listed.
        self.order: dict[str, int] = {}
        self.locked: set[tuple[int, int]] = set()  # devices and inodes that lockf has got
        self.private: list[str] = []  # the folders that tempfile has made, with a final slash
        # Those of read that have changed during the loading, before their first read, and whether
        # a child process was alive then. Native code and children write without an audit event.
        self.changed: dict[str, bool] = {}
        # The paths that the loading has passed to stat, which only storedreads.py sees. It may
        # compare the times of a cache and its source, and then read only one or none of them.
        self.examined: set[str] = set()
        self.sought: set[str] = set()  # those of them that it has not just resolved
        self.examined_by_user: set[str] = set()  # the first few of each kind
        self.examined_kinds = collections.Counter[tuple[str, int]]()
        self.children = Children()
        self.count = 0  # of the paths that add_path has added
        self.kinds = collections.Counter[tuple[str, int]]()
        # The user may edit a file between the program's read and the end of the loading.
        self.first_contents: dict[str, bytes] = {}
        self.room = 0  # in bytes, for further first contents

    def begin_loading(self, stores_files: bool) -> None:
        with contextlib.suppress(FileNotFoundError):  # it has been removed
            self.directory = os.getcwd()
        self.began = time.clock_gettime_ns(FILE_CLOCK)
        self.children = Children()
        self.room = MAX_REMEMBERED if stores_files else 0

    def add_path(self, paths: set[str], path: str) -> bool:
        """Tells whether the path is new, and has found room."""
        if path in paths or self.count >= MAX_PATHS + RESERVED_PATHS:
            return False
        kind = classify_path(path)
        if self.count >= MAX_PATHS and self.kinds[kind] >= FEW:
            return False
        self.count += 1
        self.kinds[kind] += 1
        paths.add(path)
        return True

    def is_relative(self, name: str) -> bool:
        return not os.path.isabs(name) and os.getcwd() == self.directory

    def record_open(self, name: str, flags: int) -> None:
        """Raises OSError for the read of a missing file, which does not count as the first one."""
        path = make_absolute(name)
        if flags & WRITING:
            is_anew = flags & os.O_TRUNC and path not in self.read
            if self.add_path(self.written, path) and is_anew and not path.startswith("/dev/"):
                self.built.add(path)
                self.order[path] = self.count
            return
        if path in self.read:
            return
        status = os.stat(path)
        if not self.add_path(self.read, path):
            return
        if self.is_relative(name):
            self.relative.add(path)
        self.record_change(path, status)
        if self.room and self.kinds[classify_path(path)] <= FEW:
            self.remember_content(path)

    def record_change(self, path: str, status: os.stat_result) -> None:
        if not path.endswith(".py") and status.st_ctime_ns >= self.began:
            is_childs = self.children.may_have_changed(status)
            if is_childs or self.began <= status.st_mtime_ns <= time.time_ns():
                self.changed[path] = is_childs

    def record_status(self, name: str, is_users_call: Callable[[], bool]) -> None:
        path = make_absolute(name)
        if len(self.examined) < MAX_PATHS:
            self.examined.add(path)
            if path not in self.sought and not is_resolving():
                self.sought.add(path)
        kind = classify_path(path)
        is_wanted = path not in self.examined_by_user and self.examined_kinds[kind] < FEW
        if is_wanted and is_users_call():
            self.examined_kinds[kind] += 1
            self.examined_by_user.add(path)
            if self.is_relative(name):
                self.relative.add(path)

    def find_unread_changes(self) -> None:
        """Ends a part of the loading. Native code may have made a cache that it has looked for."""
        for path in self.examined - self.read - self.written:
            with contextlib.suppress(OSError, ValueError):
                if stat.S_ISREG((status := os.stat(path)).st_mode):
                    self.record_change(path, status)

    def remember_content(self, path: str) -> None:
        """Gives no file more than a part of the remaining room, so that small ones always fit."""
        content = read_content(path, min(MAX_SIZE, self.room // FEW))
        if content is not None:
            self.first_contents[path] = content
            self.room -= len(content)

    def record_listing(self, name: str) -> None:
        path = make_absolute(name)
        if self.add_path(self.listed, path) or path in self.listed:
            self.order[path] = self.count

    def was_listed(self, built: str) -> bool:
        """Tells whether a folder above a file has been listed after the loading made the file."""
        folders = map(str, pathlib.PurePath(built).parents)
        return any(self.order.get(folder, 0) >= self.order[built] for folder in folders)

    def list_outputs(self) -> set[str]:
        """Also has the files that someone else may have edited during the loading."""
        return self.written | self.changed.keys()

    def reads_back(self, mapped: set[str]) -> bool:
        """Tells whether the loading has used or removed a file that another one would write too."""
        shared = (p for p in (*self.built, *self.changed) if not p.startswith(tuple(self.private)))
        return any(
            path in self.read or os.path.realpath(path) in mapped or not os.path.exists(path)
            for path in shared
            if not path.endswith(".lock")
        )


accesses = Accesses()
