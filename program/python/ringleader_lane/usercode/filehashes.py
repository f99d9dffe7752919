"""Hashes the content of a program's data files, so that a continued run notices a change.

checkpoints/datahash.go computes the same hashes.
"""

from __future__ import annotations

import contextlib
import hashlib
import os
from collections.abc import Iterable

from ..core.filemessages import DataFile

BLOCKS, BLOCK_SIZE = 64, 4096  # spread evenly from the first byte of a file to its last
WHOLE_BYTES = 1 << 30  # of all files that are hashed whole
CHUNK_SIZE = 1 << 20


def add_hashes(files: list[DataFile], folders: Iterable[str]) -> None:
    """Hashes some blocks of each file, and the smallest files whole.

    Hidden files get no hashes. Libraries keep their logins and caches there, and these change
    without an effect on the training. It does not count if one of the program's folders is hidden.
    """
    left, own = WHOLE_BYTES, [os.path.join(os.path.abspath(folder), "") for folder in folders]
    for file in sorted(files, key=lambda file: (file["size"], file["path"])):
        name = min((file["path"].removeprefix(folder) for folder in ("/", *own)), key=len)
        if "/." in "/" + name:
            continue
        with contextlib.suppress(OSError), open(file["path"], "rb") as content:
            if file["size"] <= BLOCKS * BLOCK_SIZE:
                file["blocks"] = hash_chunks([content.read(file["size"])])
                continue
            blocks = []
            for i in range(BLOCKS):
                content.seek((file["size"] - BLOCK_SIZE) * i // (BLOCKS - 1))
                blocks.append(content.read(BLOCK_SIZE))
            file["blocks"] = hash_chunks(blocks)
            left -= file["size"]
            if left >= 0:
                content.seek(0)
                file["whole"] = hash_chunks(iter(lambda: content.read(CHUNK_SIZE), b""))


def hash_chunks(chunks: Iterable[bytes]) -> str:
    """Returns the first half of a SHA-256."""
    digest = hashlib.sha256()
    for chunk in chunks:
        digest.update(chunk)
    return digest.hexdigest()[:32]
