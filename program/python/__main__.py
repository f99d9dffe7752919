"""Runs a user's program for a worker of Ringleader.

The worker starts this file once. The process opens the program and its data set, and then makes a
copy of itself (a fork) for each lane. The copies compute gradients. A copy that has died is replaced
by another fork, which opens nothing again but calls init, if the program has one.

With the argument drive, it runs a script on the terminal instead: see server/driver.py.
"""

import importlib
import os
import sys
import zipimport

ARCHIVE = sys.path[0]


class ArchiveImporter(zipimport.zipimporter):
    """Imports this package. zipimporter would compile each module once more, to name its file."""

    def __init__(self, path: str) -> None:
        if not f"{path}/".startswith(f"{ARCHIVE}/"):
            raise ImportError(f"{path} is outside of {ARCHIVE}")
        super().__init__(path)

    def get_filename(self, fullname: str) -> str:
        ending = "/__init__.py" if self.is_package(fullname) else ".py"
        return os.path.join(self.archive, self.prefix, fullname.rpartition(".")[2] + ending)


sys.path_hooks.insert(0, ArchiveImporter)
MAIN = "server.driver" if sys.argv[1] == "drive" else "server.processes"
importlib.import_module(f"ringleader_lane.{MAIN}").main()
