"""The parts of a job, and the digest by which machines and runs find out that they differ."""

from __future__ import annotations

import functools
import os
import urllib.parse
from collections.abc import Callable, Mapping
from typing import Any

from ..core.fingerprint import fingerprint
from .listing import Listing, find_common_folder, measure_files, spell_part

MAX_MEASURED = 4096  # files whose sizes are in the digest
MAX_LISTING, MAX_NAME = 3000, 100  # characters in what.program.data_sample, and of a name there
MAX_SHOWN = 400  # characters of a part's name in an error


class StreamParts:
    """Some of the values that dataset has returned."""

    def __init__(self, values: list[Any]) -> None:
        self.values = values

    @functools.cached_property
    def paths(self) -> list[str]:
        return list(dict.fromkeys(list_paths(self.values)))

    @functools.cached_property
    def folder(self) -> int:
        """The length of the paths' common folder, which may be another one on each machine."""
        return len(find_common_folder(self.paths))

    @functools.cached_property
    def sizes(self) -> dict[str, int]:
        measured = self.paths[:: 1 + len(self.paths) // MAX_MEASURED]
        return {path: os.path.getsize(path) for path in measured if os.path.isfile(path)}

    @functools.cached_property
    def digest(self) -> str:
        """Is in the job's digest and in each position. A job keeps that of its first opening."""
        names = map_paths(self.values, lambda path: path[self.folder :])
        return fingerprint([names, list(self.sizes.values())])

    def list_sizes(self) -> str:
        """Returns " NAME=BYTES" for each file, from which the worker names one that has changed.

        If that is too long, it has " FIRST,LAST=BYTES" for each run of files.
        """

        def describe(run: list[tuple[str, int]]) -> str:
            ends = run[:1] + run[1:][-1:]
            names = (urllib.parse.quote(os.fsencode(name), "/=")[-MAX_NAME:] for name, _ in ends)
            return f" {','.join(names)}={sum(size for _, size in run)}"

        files = [(path[self.folder :], self.sizes.get(path, 0)) for path in self.paths]
        length = 1 + len(files) // MAX_LISTING
        while True:
            starts = range(0, len(files), length)
            text = "".join(describe(files[at : at + length]) for at in starts)
            if len(text) <= MAX_LISTING:
                return text
            length *= 2

    def name_part(self, index: int) -> str:
        return f"part {index}, {spell_part(self.values[index], [], str)[:MAX_SHOWN]}"

    def measure_part(self, index: int) -> int:
        return measure_files(self.values[index])


def find_parts(listing: Listing, count: int, digest: str) -> list[int] | None:
    """Finds the parts of a job whose store lacks their names. Further parts may have come since.

    They are the first ones, the last ones or the oldest ones, if the digest says so.
    """
    places, changed = range(len(listing.values)), listing.describe()["changed"]
    oldest = sorted(sorted(places, key=changed.__getitem__)[:count])
    for listed in (list(places[:count]), list(places[-count:]), oldest):
        if StreamParts([listing.values[i] for i in listed]).digest.startswith(digest):
            return listed
    return None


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
