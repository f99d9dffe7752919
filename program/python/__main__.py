"""Runs a user's program for a worker of Ringleader.

The worker starts this file once. The process opens the program and its data set, and then makes a
copy of itself (a fork) for each lane. The copies compute gradients. A copy that has died is replaced
by another fork, which opens nothing again but calls init, if the program has one.

With the argument drive, it runs a script on the terminal instead: see server/driver.py.
"""

import importlib
import json
import os
import sys
import zipimport

ARCHIVE = sys.path[0]
OLDEST_PYTHON = 3, 10


class ArchiveImporter(zipimport.zipimporter):
    """Imports this package. zipimporter would compile each module once more, to name its file."""

    def __init__(self, path: str) -> None:
        if not f"{path}/".startswith(f"{ARCHIVE}/"):
            raise ImportError(f"{path} is outside of {ARCHIVE}")
        super().__init__(path)

    def get_filename(self, fullname: str) -> str:
        ending = "/__init__.py" if self.is_package(fullname) else ".py"
        return os.path.join(self.archive, self.prefix, fullname.rpartition(".")[2] + ending)


def refuse_python() -> None:
    """Answers the first request with an error. This file must stay valid in Python 3.6."""
    found = sys.version.split()[0]
    needed = ".".join(map(str, OLDEST_PYTHON))
    error = f"how.python: {sys.executable} is Python {found}; expected {needed} or newer"
    answer = json.dumps({"error": error, "local": True}).encode()
    if sys.argv[1] == "drive":  # see REQUESTS and ANSWERS in server/driver.py
        requests = 4
        os.write(5, answer)
    else:  # see core/channel.py
        requests = int(sys.argv[1])
        os.write(requests, len(answer).to_bytes(4, "little") + answer)
    while os.read(requests, 1 << 16):  # the other side may still be sending
        pass
    sys.exit(1)


if sys.version_info < OLDEST_PYTHON:
    refuse_python()
sys.path_hooks.insert(0, ArchiveImporter)
MAIN = "server.driver" if sys.argv[1] == "drive" else "server.processes"
garbage = importlib.import_module("ringleader_lane.core.garbage")
with garbage.pause_collection():  # the driver imports PyTorch
    server = importlib.import_module(f"ringleader_lane.{MAIN}")
server.main()
