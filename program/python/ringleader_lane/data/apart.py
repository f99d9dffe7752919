"""Calls dataset in a process of its own, for a library whose threads do not survive a fork."""

from __future__ import annotations

import os
import pickle
import sys
import traceback
from collections.abc import Callable
from types import ModuleType
from typing import Any

from ..core.errors import Refused
from ..core.fingerprint import checksum_globals


def call_apart(dataset: Callable[[], Any], module: ModuleType) -> Any:
    """Returns the result. This process starts none of the threads that dataset starts."""
    incoming, outgoing = os.pipe()
    sys.stdout.flush()
    if (child := os.fork()) == 0:
        try:
            before = checksum_globals(module)
            parts = dataset()
            with open(outgoing, "wb") as pipe:
                pipe.write(pickle.dumps(parts) if checksum_globals(module) == before else b"")
        except BaseException:
            traceback.print_exc()
        finally:
            os._exit(0)
    os.close(outgoing)
    with open(incoming, "rb") as pipe:
        answer = pipe.read()
    os.waitpid(child, 0)
    if not answer:
        raise Refused(
            "dataset starts native threads, without which read hangs in a fork of this process, "
            "and it cannot run in a process of its own; want a dataset that changes no global "
            "variable and returns parts that pickle takes, or the library only in read",
            "dataset",
        )
    return pickle.loads(answer)
