"""Limits the memory of a check that gives the user's code values which it never expected."""

from __future__ import annotations

import contextlib
import resource
from collections.abc import Iterator


def measure_data() -> int:
    """Returns the bytes of this process that count against RLIMIT_DATA."""
    with open("/proc/self/status", encoding="utf-8", errors="replace") as status:
        sizes = [int(line.split()[1]) for line in status if line.startswith("VmData:")]
    return 1024 * sum(sizes)


@contextlib.contextmanager
def limit_growth(allowance: int) -> Iterator[None]:
    """Makes allocations on the host fail once a block has added that many bytes."""
    usual = resource.getrlimit(resource.RLIMIT_DATA)
    limits = [limit for limit in usual if limit != resource.RLIM_INFINITY]
    if used := measure_data():  # some sandboxes do not tell
        resource.setrlimit(resource.RLIMIT_DATA, (min([used + allowance, *limits]), usual[1]))
    try:
        yield
    finally:
        resource.setrlimit(resource.RLIMIT_DATA, usual)
