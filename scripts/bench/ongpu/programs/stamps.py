"""Leaves the time at which each step begins, and waits where waiting.py says.

All state is in the files of the folder $STAMPS, because a program of Ringleader may keep none.
"""

import os
import time

import torch

LINE = b"%9d %18.6f\n"
LINE_BYTES = len(LINE % (0, 0))
APPEND = os.O_WRONLY | os.O_APPEND

folder = os.open(os.environ["STAMPS"], os.O_DIRECTORY)
file = os.open("stamps", APPEND, dir_fd=folder)


def use_folder(path: str) -> None:
    os.dup2(os.open(path, os.O_DIRECTORY), folder)
    os.dup2(os.open("stamps", APPEND, dir_fd=folder), file)


def exists(name: str) -> bool:
    return os.access(name, os.F_OK, dir_fd=folder)


def mark_step(step: int) -> None:
    gate = f"gate-{step}"
    if exists(gate) and torch.cuda.is_initialized():
        torch.cuda.empty_cache()
    os.write(file, LINE % (step, time.monotonic()))
    while exists("hold") or exists(gate):
        time.sleep(0.02)


def mark_call() -> None:
    """Counts each call as a step, for a script."""
    mark_step(os.fstat(file).st_size // LINE_BYTES)
