"""Copies the summed words to the GPU, bucket by bucket, while the all-reduce is still running."""

from __future__ import annotations

import os
from collections.abc import Sequence
from contextlib import nullcontext
from typing import Any

import numpy
import torch

from ..core.channel import SharedFile, map_memory
from ..step.devicesum import list_runs
from ..step.words import load_acquire, load_library
from .devicesum import READ_ONLY, Pin, open_stream
from .tensors import wrap_memory


class Uploads:
    """Follows the board on which the worker announces summed buckets: see averager.go.

    A bucket's sum replaces this GPU's own words, which have reached the host by then.
    """

    def __init__(self, words: torch.Tensor) -> None:
        load_library()  # fail here, where the host can take over, and not in a gradient hook
        self.words, self.stream = words, open_stream(words.device)
        self.board_file = SharedFile()
        self.board: Any = numpy.zeros(1, numpy.int64)
        self.bucket = 0  # elements
        self.sources: dict[int, tuple[torch.Tensor, Pin]] = {}  # by inode
        self.pass_number = -1  # to which is_started belongs
        self.is_started: Any = numpy.zeros(0, bool)  # by bucket

    def take_files(self, bucket: int, board: int, files: Sequence[int]) -> None:
        """Maps the files that are new, and closes all. They usually change only with the gang."""
        if self.board_file.take(board):
            self.board, self.pass_number = numpy.frombuffer(self.board_file.memory, "int64"), -1
        self.bucket, by_inode = bucket, {os.fstat(file).st_ino: file for file in files}
        self.release(keep=list(by_inode))
        for inode, file in by_inode.items():
            if inode in self.sources:
                os.close(file)
                continue
            source = wrap_memory(map_memory(file, writable=False), self.words.dtype)
            pin = Pin(self.words.device, READ_ONLY)
            pin.hold(source)
            self.sources[inode] = source, pin
        if self.stream:  # earlier kernels may still use the words
            self.stream.wait_stream(torch.cuda.current_stream())

    def release(self, keep: Sequence[int] = ()) -> None:
        for inode in self.sources.keys() - keep:
            if self.stream:
                self.stream.synchronize()
            self.sources[inode][1].release()
            del self.sources[inode]

    def start_copies(self) -> None:
        """Starts to copy the buckets that were summed since the last call. It does not wait."""
        board = load_acquire(self.board)
        if self.pass_number != board[0]:
            self.pass_number = int(board[0])
            self.is_started = numpy.zeros(len(board) - 1, bool)
        with torch.cuda.stream(self.stream) if self.stream else nullcontext():
            for inode, (source, _) in self.sources.items():
                for run in list_runs((board[1:] == inode) & ~self.is_started):
                    lo, hi = run.start * self.bucket, min(run.stop * self.bucket, len(self.words))
                    self.words[lo:hi].copy_(source[lo:hi], non_blocking=True)
                    self.is_started[run] = True

    def join(self) -> None:
        """Makes the coming kernels wait for the copies, after which they may change the words."""
        self.pass_number = -1
        if self.stream:
            torch.cuda.current_stream().wait_stream(self.stream)

    def finish(self) -> None:
        """Gives the coming kernels the whole sum."""
        self.start_copies()
        self.join()
        if not self.is_started.all():
            raise RuntimeError(f"the sum of bucket {self.is_started.argmin()} has not arrived")
