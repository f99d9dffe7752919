"""Keeps a loading from emptying a file that another worker has mapped into its memory.

A program may write its features to a file at each loading, and then map it. A worker that loads
later would truncate the file, and those that train would read zeros for a while. So a loaded
program marks the files that it maps. A loading gives such a file's name to a new file before it
truncates it, and the others keep the old content.

The mark is a lock on a byte that no file has. The kernel drops it with the process. It would
disturb the program's own POSIX locks on the file, so a file with such locks gets no mark:

* Closing any descriptor of a file releases the process's locks on it, such as those of SQLite.
* lockf covers all bytes, and would wait until the other workers have ended. A file that the loading
  truncates is marked all the same, since the next loading locks a new one.
"""

from __future__ import annotations

import contextlib
import ctypes
import fcntl
import mmap
import os
import re
import stat
import struct

from ..core.errors import Refused
from .accesses import accesses

MARKED_BYTE = (1 << 62) + 1
LOCK = struct.Struct("hhqqi4x")  # struct flock: kind, whence, start, length, process


def describe_lock(kind: int) -> bytes:
    return LOCK.pack(kind, os.SEEK_SET, MARKED_BYTE, 1, 0)


def list_mapped() -> set[str]:
    """Returns the real paths of the files that this process maps, without libraries."""
    with open("/proc/self/maps", "rb") as lines:
        paths = {os.fsdecode(line.rstrip(b"\n").split(maxsplit=5)[-1]) for line in lines}
    return {p for p in paths if ".so" not in os.path.basename(p) and os.path.isfile(p)}


def list_held() -> set[int]:
    """Returns the inodes on which this process holds a POSIX lock."""
    pattern = rf"POSIX +\w+ +\w+ +{os.getpid()} \w+:\w+:(\d+) "
    with contextlib.suppress(OSError), open("/proc/locks") as locks:
        return set(map(int, re.findall(pattern, locks.read())))
    return set()


def mark_mapped() -> None:
    """A mapping of its own keeps each lock, since the program may have no descriptors to spare."""
    map_file = ctypes.CDLL(None).mmap
    held, built = list_held(), set(map(os.path.realpath, accesses.built))
    for path in list_mapped():
        with contextlib.suppress(OSError):
            status = os.stat(path)
            is_locked = (status.st_dev, status.st_ino) in accesses.locked and path not in built
            if status.st_ino in held or is_locked:
                continue
            with open(path, "rb", buffering=0) as file:
                fcntl.fcntl(file, fcntl.F_OFD_SETLK, describe_lock(fcntl.F_RDLCK))
                length, offset = ctypes.c_size_t(1), ctypes.c_long(0)
                map_file(None, length, mmap.PROT_READ, mmap.MAP_PRIVATE, file.fileno(), offset)


def has_mark(descriptor: int) -> bool:
    found = fcntl.fcntl(descriptor, fcntl.F_OFD_GETLK, describe_lock(fcntl.F_WRLCK))
    kind, _, start, _, _ = LOCK.unpack(found)
    return bool(kind != fcntl.F_UNLCK and start == MARKED_BYTE)


def is_marked(path: str) -> bool:
    with contextlib.suppress(OSError, ValueError):
        if os.path.isfile(path):
            with open(path, "rb", buffering=0) as file:
                return has_mark(file.fileno())
    return False


def spare_mapped(name: str) -> None:
    """Is called before the program truncates a file."""
    if not is_marked(name) or not os.access(name, os.W_OK):
        return
    path = os.path.realpath(name)
    try:
        mode = stat.S_IMODE(os.stat(path).st_mode)
        os.remove(path)
        os.close(os.open(path, os.O_CREAT, mode))
    except OSError as error:
        raise Refused(
            f"would empty {path}, from which another worker trains, and cannot replace it "
            f"({error.strerror}); want the permission to write to its folder",
            local=True,
        ) from error


def record_lock(descriptor: int, operation: int, length: int) -> None:
    """Is called before fcntl.lockf. Refuses a lock that would wait for a mark."""
    with contextlib.suppress(OSError):
        status = os.fstat(descriptor)
        accesses.locked.add((status.st_dev, status.st_ino))
        if operation == fcntl.LOCK_EX and not length and has_mark(descriptor):
            path = os.readlink(f"/proc/self/fd/{descriptor}")
            raise Refused(
                f"would wait for a lock on {path} as long as another worker trains from that file; "
                f"want a lock on a separate file, such as {os.path.basename(path)}.lock",
                local=True,
            )
