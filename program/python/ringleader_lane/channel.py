"""Messages between the worker and its Python processes."""

from __future__ import annotations

import json
import mmap
import os
import socket
import struct
from collections.abc import Mapping
from typing import Any


class Channel:
    """A socket. A message is 4 bytes with a length, and JSON. Open files may come with it."""

    def __init__(self, descriptor: int) -> None:
        self.socket = socket.socket(fileno=descriptor)

    def receive(self) -> tuple[Any, list[int]]:
        """Returns the next request (see messages.py) and its files; None: the worker has gone."""
        head, files, _, _ = socket.recv_fds(self.socket, 4, 4)
        if len(head) < 4:
            return None, []
        (length,) = struct.unpack("<I", head)
        text = bytearray()
        while len(text) < length:
            part = self.socket.recv(length - len(text))
            if not part:
                return None, []
            text += part
        return json.loads(text), files

    def send(self, message: Mapping[str, object]) -> None:
        text = json.dumps(message).encode()
        self.socket.sendall(struct.pack("<I", len(text)) + text)

    def close(self) -> None:
        self.socket.close()


def map_memory(file: int, writable: bool) -> mmap.mmap:
    """Maps a file of the worker's memory, and closes the file."""
    memory = mmap.mmap(file, 0, prot=mmap.PROT_READ | (mmap.PROT_WRITE if writable else 0))
    os.close(file)
    return memory
