"""Reads batches into pinned memory ahead of their shards, so that a GPU copies them directly."""

from __future__ import annotations

import os
from concurrent.futures import Future
from contextlib import suppress
from threading import Thread

import torch

from ..data.batches import LARGE, Batch, map_batch, unpack_batch
from .bulk import CPU


class StagedBatch:
    """A reader's file, which no longer changes, on its way to pinned memory.

    A thread reads it without Python's lock. The file stays open, so that no other gets its inode.
    """

    def __init__(self, file: int, size: int) -> None:
        pinned = torch.empty(size, dtype=torch.uint8, device=CPU, pin_memory=True)
        self.memory, self.file, self.done = pinned.numpy().data, os.dup(file), Future[None]()
        Thread(target=self.read_file, daemon=True).start()

    def read_file(self) -> None:
        try:
            at = 0
            while at < len(self.memory):
                if not (count := os.preadv(self.file, [self.memory[at:]], at)):
                    raise OSError("read a batch: its file has become shorter")
                at += count
            self.done.set_result(None)
        except OSError as error:
            self.done.set_exception(error)

    def close(self) -> None:
        self.done.exception()  # waits
        os.close(self.file)


class Staging:
    """Holds at most one batch that is yet to come.

    PyTorch reuses pinned memory once nothing refers to it. A batch's tensors do, and the shard
    waits for the GPU before it drops them.
    """

    def __init__(self) -> None:
        self.staged: StagedBatch | None = None

    def expect_batch(self, file: int) -> None:
        """Begins to read a large batch, in the place of any other. It leaves the file open."""
        if self.staged and os.path.sameopenfile(self.staged.file, file):
            return
        if self.staged:
            self.staged.close()
        self.staged = None
        if (size := os.fstat(file).st_size) >= LARGE:
            with suppress(RuntimeError):  # without pinned memory, the copy only takes longer
                self.staged = StagedBatch(file, size)

    def take_batch(self, file: int) -> Batch:
        """Is map_batch."""
        self.expect_batch(file)
        staged, self.staged = self.staged, None
        if staged is None:
            return map_batch(file)
        os.close(file)
        staged.close()
        staged.done.result()
        return unpack_batch(staged.memory)
