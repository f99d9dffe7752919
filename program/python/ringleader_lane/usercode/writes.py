"""Tells the worker which of a loading's files `evaluate` or a hook writes, such as a best score."""

from __future__ import annotations

import contextlib
import functools
import itertools
import os
import sys
import threading
from collections.abc import Callable, Iterable, Iterator
from typing import Any

from ..core.filemessages import WrittenFile
from .accesses import WRITING, accesses
from .filehashes import describe_file, read_stamp
from .paths import MAX_PATHS, audit_events, is_comparable, seen_paths
from .stored import stored


def describe_written(paths: Iterable[str], is_result: bool) -> list[WrittenFile]:
    """A file that is about to be written for the first time has no hash."""
    found: list[WrittenFile] = []
    with stored.patches.suspend_patches():
        for path in itertools.islice(filter(is_comparable, sorted(paths)), MAX_PATHS):
            file = describe_file(path)
            if file or is_result:
                size, blocks = (file["size"], file["blocks"]) if file else (0, "")
                found += [
                    {"name": name, "size": size, "blocks": blocks, "is_result": is_result}
                    for name in stored.list_names(path)
                ]
    return found


def describe_made() -> list[WrittenFile]:
    """Describes the files that the loading has made, without its logs and temporary files."""
    made = accesses.built | accesses.changed.keys() | (accesses.written & stored.recorded.keys())
    private = tuple(accesses.private)
    lasting = (path for path in made if not path.startswith(private) and not path.endswith(".lock"))
    return describe_written(lasting, is_result=False)


@functools.cache
def list_inputs() -> frozenset[str]:
    """Also has the files that the loading has missed, since a later one will find them."""
    read = (os.path.abspath(path) for path, was_read in seen_paths.items() if was_read)
    paths = itertools.chain(read, accesses.examined_by_user, stored.recorded)
    inputs = (p for p in paths if not p.endswith(".py") and is_comparable(p))
    with stored.patches.suspend_patches():
        found = frozenset(p for p in inputs if not os.path.isdir(p))
    if found:
        stored.patches.divert_savers(announce_write)
    return found


def announce_write(path: Any, _call: object) -> Any:
    sys.audit("ringleader.write", path)
    return path


@contextlib.contextmanager
def watch_writes(record: Callable[[list[WrittenFile]], None], by_stamps: bool) -> Iterator[None]:
    """Calls record before an input is written, so that no kill can come between, and afterwards.

    by_stamps also finds the writes of native code and of children. Those may be someone else's, so
    they count like the loading's, and not as results.
    """
    inputs, own = list_inputs(), (os.getpid(), threading.get_ident())
    if not inputs:
        yield
        return
    written: set[str] = set()

    def notice(event: str, arguments: tuple[Any, ...]) -> None:
        if event == "ringleader.write" or (event == "open" and arguments[2] & WRITING):
            name = arguments[0]
        elif event == "os.rename":
            name = arguments[1]
        else:
            return
        path = "" if isinstance(name, int) else os.path.abspath(os.fsdecode(name))
        if path in inputs and path not in written:
            written.add(path)
            if own == (os.getpid(), threading.get_ident()):  # the others must not use the socket
                record(describe_written([path], is_result=True))

    watched = sorted(inputs)[:MAX_PATHS] if by_stamps else []
    with stored.patches.suspend_patches():
        stamps = {path: read_stamp(path) for path in watched}
    try:
        with audit_events(notice):
            yield
    finally:
        with stored.patches.suspend_patches():
            changed = {path for path in watched if read_stamp(path) != stamps[path]} - written
        files = describe_written(written, True) + describe_written(changed, False)
        if files and own[0] == os.getpid():
            record(files)
