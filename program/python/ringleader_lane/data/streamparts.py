"""The parts of a stream: their names, and how machines and runs find out that they differ."""

from __future__ import annotations

import os
import reprlib
import urllib.parse
from collections.abc import Callable, Mapping
from typing import Any

from ..checks.fingerprint import fingerprint
from ..runtime.errors import Refused
from ..runtime.paths import advise_relative

MAX_MEASURED = 4096  # files whose sizes are compared
MAX_LISTING, MAX_NAME = 3000, 100  # characters in what.program.data_sample, and of a name there


class StreamParts:
    """What dataset has returned. A part may be any value, and may have paths in it."""

    def __init__(self, parts: Any) -> None:
        is_list = hasattr(parts, "__len__") and hasattr(parts, "__getitem__")
        if not is_list or isinstance(parts, (str, bytes, Mapping)):
            raise Refused(
                f"dataset returned a {type(parts).__name__}; want a list of parts, such as files, "
                "because what.program.stream is true",
                "dataset",
            )
        if len(parts) == 0:
            raise Refused(f"dataset returned no parts{advise_relative()}", "dataset", local=True)
        self.values = [parts[i] for i in range(len(parts))]
        paths = list(dict.fromkeys(list_paths(self.values)))
        measured = paths[:: 1 + len(paths) // MAX_MEASURED]
        self.sizes = {path: os.path.getsize(path) for path in measured if os.path.isfile(path)}
        # The data may lie in another folder on each machine.
        folder = os.path.commonprefix(paths).rfind("/") + 1  # noqa: RUF071  URLs too
        names = map_paths(self.values, lambda path: path[folder:])
        self.digest = fingerprint([names, list(self.sizes.values())])
        self.files = [(path[folder:], self.sizes.get(path, 0)) for path in paths]

    def list_sizes(self) -> str:
        """Returns " NAME=BYTES" for each file, from which the worker names one that has changed.

        If that is too long, it has " FIRST,LAST=BYTES" for each run of files.
        """

        def describe(run: list[tuple[str, int]]) -> str:
            ends = run[:1] + run[1:][-1:]
            names = (urllib.parse.quote(os.fsencode(name), "/=")[-MAX_NAME:] for name, _ in ends)
            return f" {','.join(names)}={sum(size for _, size in run)}"

        length = 1 + len(self.files) // MAX_LISTING
        while True:
            starts = range(0, len(self.files), length)
            text = "".join(describe(self.files[at : at + length]) for at in starts)
            if len(text) <= MAX_LISTING:
                return text
            length *= 2

    def name_part(self, index: int) -> str:
        short = reprlib.Repr()
        short.maxstring = short.maxother = 200
        return f"part {index}, {short.repr(map_paths(self.values[index], str))}"

    def check_sizes(self, index: int) -> None:
        """Refuses a part whose file has changed. A missing file is left to read."""
        for path in list_paths(self.values[index]):
            size = self.sizes.get(path)
            if size is not None and os.path.isfile(path) and os.path.getsize(path) != size:
                raise Refused(
                    f"read cannot go on with {self.name_part(index)}: the file has "
                    f"{os.path.getsize(path)} bytes, and had {size} when the job began; "
                    "want files that do not change",
                    "read",
                )


def map_paths(value: Any, change: Callable[[str], Any]) -> Any:
    """Returns a copy of a structure with other values for its paths and URLs."""
    if isinstance(value, os.PathLike) or (isinstance(value, str) and "/" in value):
        return change(os.fsdecode(value))
    if isinstance(value, Mapping):
        return {key: map_paths(part, change) for key, part in value.items()}
    if isinstance(value, (list, tuple)):
        return [map_paths(part, change) for part in value]
    return value


def list_paths(value: Any) -> list[str]:
    paths: list[str] = []
    map_paths(value, paths.append)
    return paths
