"""Messages between the worker and its Python processes."""

from __future__ import annotations

import json
import mmap
import os
import socket
import struct
from collections.abc import Mapping
from typing import Any

from .largepages import map_aligned

MAX_FILES = 253  # that Linux passes with one message
LARGE_PART = 1 << 16  # bytes from which on a copy costs more than a system call


class Channel:
    """A socket. A message is 4 bytes with a length, and JSON. Open files may come with it.

    Its field "attached" travels before it as raw bytes: each part has a length of 0, and 8 bytes
    with its true length.
    """

    def __init__(self, descriptor: int) -> None:
        self.socket = socket.socket(fileno=descriptor)

    def receive(self) -> tuple[Any, list[int]]:
        """Returns the next request (see messages.py) and its files; None: the worker has gone."""
        attached: list[bytearray] = []
        try:
            while True:
                head, files, _, _ = socket.recv_fds(self.socket, 4, MAX_FILES)
                if length := int.from_bytes(head + self.read(4 - len(head)), "little"):
                    return {**json.loads(self.read(length)), "attached": attached}, files
                attached.append(self.read(int.from_bytes(self.read(8), "little")))
        except EOFError:
            return None, []

    def read(self, length: int) -> bytearray:
        content = bytearray(length)
        rest = memoryview(content)
        while rest:
            if not (received := self.socket.recv_into(rest)):
                raise EOFError
            rest = rest[received:]
        return content

    def send(self, message: Mapping[str, Any]) -> None:
        fields, waiting = dict(message), bytearray()
        for part in fields.pop("attached", ()):
            waiting += struct.pack("<IQ", 0, len(part))
            if len(part) < LARGE_PART:
                waiting += part
            else:
                self.socket.sendall(waiting)
                self.socket.sendall(part)
                waiting.clear()
        text = json.dumps(fields).encode()
        self.socket.sendall(waiting + struct.pack("<I", len(text)) + text)

    def close(self) -> None:
        self.socket.close()


class SharedFile:
    """Memory of the worker that comes with each request, and is mapped once."""

    inode = -1
    memory: mmap.mmap

    def take(self, file: int) -> bool:
        """Maps a file for writing, unless it is mapped, and closes it. Tells whether it is new."""
        before, self.inode = self.inode, os.fstat(file).st_ino
        if self.inode == before:
            os.close(file)
        else:
            self.memory = map_memory(file, writable=True)
        return self.inode != before


def map_memory(file: int, writable: bool) -> mmap.mmap:
    """Maps a file of the worker's memory, and closes the file."""
    memory = map_aligned(file, mmap.ACCESS_WRITE if writable else mmap.ACCESS_READ)
    os.close(file)
    return memory
