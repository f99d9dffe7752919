"""Gives a peer the settings of the C allocator with which Ringleader runs programs."""

import ctypes

# The parameters of glibc's mallopt.
TRIM_THRESHOLD = -1
MMAP_THRESHOLD = -3


def keep_freed_memory() -> None:
    """Makes glibc reuse freed tensors. By default, each large one costs page faults again."""
    mallopt = getattr(ctypes.CDLL(None), "mallopt", None)
    if mallopt is None:
        return
    if not mallopt(MMAP_THRESHOLD, 1 << 30):
        mallopt(MMAP_THRESHOLD, 32 << 20)  # the most that older versions accept
    mallopt(TRIM_THRESHOLD, (1 << 31) - 1)
