"""Hashes the content of a program's data files. checkpoints/datahash.go computes the same."""

from __future__ import annotations

import contextlib
import functools
import hashlib
import os
import stat
from collections.abc import Iterable

from ..core.filemessages import DataFile

BLOCKS, BLOCK_SIZE = 64, 4096  # spread evenly from the first byte of a file to its last
WHOLE_BYTES = 1 << 30  # of all files that are hashed whole
CHUNK_SIZE = 1 << 20


def read_stamp(path: str) -> object:
    """Returns a value that changes when the file is written."""
    with contextlib.suppress(OSError):
        status = os.stat(path)
        return status.st_ino, status.st_size, status.st_mtime_ns, status.st_ctime_ns
    return None


def describe_file(path: str) -> DataFile | None:
    """Hashes some blocks of a regular file, which cover all of a small one."""
    with contextlib.suppress(OSError):
        status = os.stat(path)
        size, time = status.st_size, status.st_mtime_ns
        if not stat.S_ISREG(status.st_mode) or abs(time) >= 2**63:  # the worker has 64 bits
            return None
        with open(path, "rb") as content:
            if size <= BLOCKS * BLOCK_SIZE:
                blocks = [content.read(size)]
            else:
                starts = ((size - BLOCK_SIZE) * i // (BLOCKS - 1) for i in range(BLOCKS))
                blocks = [os.pread(content.fileno(), BLOCK_SIZE, start) for start in starts]
        return DataFile(
            path=path, size=size, modified_ns=time, blocks=hash_chunks(blocks), whole=""
        )
    return None


def describe_files(paths: Iterable[str]) -> list[DataFile]:
    """Also hashes the smallest files whole."""
    files, left = list(filter(None, map(describe_file, paths))), WHOLE_BYTES
    for file in sorted(files, key=lambda file: (file["size"], file["path"])):
        if BLOCKS * BLOCK_SIZE < file["size"] <= left:
            left -= file["size"]
            with contextlib.suppress(OSError):
                file["whole"] = hash_whole(file["path"], read_stamp(file["path"]))
    return files


@functools.cache
def hash_whole(path: str, _stamp: object) -> str:
    with open(path, "rb") as content:
        return hash_chunks(iter(lambda: content.read(CHUNK_SIZE), b""))


def hash_chunks(chunks: Iterable[bytes]) -> str:
    """Returns the first half of a SHA-256."""
    digest = hashlib.sha256()
    for chunk in chunks:
        digest.update(chunk)
    return digest.hexdigest()[:32]
