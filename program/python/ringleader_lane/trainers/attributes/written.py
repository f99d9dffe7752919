"""Takes the files that a script's hooks write from a worker's temporary folders to the user's.

The worker keeps them as outputs of the job, whenever it stores a state: see program/hookfiles.go.
An output's name begins with the key of its folder in list_places.
"""

from __future__ import annotations

import contextlib
import os
import shutil
from collections.abc import Iterator
from typing import ClassVar

from .folder import Folder, is_checkpoint

TAIL = 4096  # bytes by which drop_writes tells an append from a new content

Stamp = tuple[int, int]  # the size of a file, and the time of its last change


class Written:
    # What the loading has written. The script does that itself, in the user's folders.
    first: ClassVar[dict[str, Stamp]] = {}
    is_loaded: ClassVar[bool] = False


def list_places() -> dict[str, str]:
    places = {"output_dir": Folder.path, "log_dir": Folder.logs or Folder.path}
    return places | {"logger": Folder.calls} if Folder.calls else places


def walk_files(folder: str) -> Iterator[str]:
    """Yields paths below a folder. on_save runs again after the call, so it skips checkpoints."""
    for at, folders, names in os.walk(folder):
        if at == Folder.path:
            folders[:] = [name for name in folders if not is_checkpoint(name)]
        yield from (os.path.join(at, name) for name in names)


def stamp_files() -> dict[str, Stamp]:
    """Describes the regular files in the temporary folders."""
    folders = set(list_places().values()) if Folder.is_temporary else ()
    paths = (path for folder in folders for path in walk_files(folder))
    found = {p: os.stat(p) for p in paths if os.path.isfile(p) and not os.path.islink(p)}
    return {path: (info.st_size, info.st_mtime_ns) for path, info in found.items()}


def mark_loaded() -> None:
    Written.first, Written.is_loaded = stamp_files(), True


def offer_files(target: str) -> None:
    """Gives the worker's folder each file that has been written since the loading."""
    for path, stamp in stamp_files().items():
        if stamp == Written.first.get(path):
            continue
        key, place = next(x for x in list_places().items() if path.startswith(x[1] + os.sep))
        offered = os.path.join(target, key, os.path.relpath(path, place))
        with contextlib.suppress(FileNotFoundError):
            if ((info := os.stat(offered)).st_size, info.st_mtime_ns) == stamp:
                continue
            os.remove(offered)
        os.makedirs(os.path.dirname(offered), exist_ok=True)
        try:
            os.link(path, offered)
        except OSError:  # it is on another file system
            shutil.copy2(path, offered)


def place_files(source: str) -> None:
    """Copies the outputs in a folder to the places where the hooks have written them."""
    for key, place in list_places().items():
        below = os.path.join(source, key)
        for path in walk_files(below):
            target = os.path.join(place, os.path.relpath(path, below))
            os.makedirs(os.path.dirname(target), exist_ok=True)
            shutil.copyfile(path, target)


def read_tail(path: str, size: int) -> bytes:
    with open(path, "rb") as file:
        file.seek(max(0, size - TAIL))
        return file.read(min(size, TAIL))


@contextlib.contextmanager
def drop_writes() -> Iterator[None]:
    """Surrounds hooks that run twice, so that they add no second file and no second line.

    A file that they write anew stays, since it has the same content both times.
    """
    before = stamp_files()
    tails = {path: read_tail(path, size) for path, (size, _) in before.items()}
    yield
    for path, (size, _) in stamp_files().items():
        if path not in before:
            os.remove(path)
        elif (was := before[path][0]) < size and read_tail(path, was) == tails[path]:
            os.truncate(path, was)
