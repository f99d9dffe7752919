"""The files in the folders that parts name, so that a later job notices one that came too late."""

from __future__ import annotations

import contextlib
import glob
import os
from collections.abc import Iterator

MAX_FILES = 200_000  # that one opening looks at


def count_inside(parts: list[list[str]]) -> list[str]:
    """Returns "2 files of 580 bytes" for each part whose texts name folders or patterns, or "".

    A folder that all parts name is the root of the data, and grows. The last parts come first,
    since late files are mostly theirs.
    """
    roots = set(parts[0]).intersection(*parts[1:]) if len(parts) > 1 else set()
    sizes: dict[str, list[int]] = {}
    left, counted = MAX_FILES, [""] * len(parts)
    for at in reversed(range(len(parts))):
        texts = set(parts[at]) - roots
        for text in texts - sizes.keys():
            sizes[text] = []
            for size in list_sizes(text.removeprefix("file://")):
                sizes[text].append(size)
                if (left := left - 1) < 0:
                    return counted
        files = sum(len(sizes[text]) for text in texts)
        if files or any(map(is_folder, texts)):
            total = sum(sum(sizes[text]) for text in texts)
            counted[at] = f"{files} file{'s' * (files != 1)} of {total} bytes"
    return counted


def is_folder(text: str) -> bool:
    return bool(text.strip("./")) and os.path.isdir(text)


def list_sizes(text: str) -> Iterator[int]:
    """Leaves out names that begin with a dot or an underscore, as Spark and Arrow do."""
    with contextlib.suppress(OSError, ValueError):
        if is_folder(text):
            paths = (entry.path for entry in os.scandir(text) if entry.name[0] not in "._")
        elif "/" in text and "://" not in text and "*" in text:
            paths = (path for path in glob.iglob(text, recursive=True) if os.path.isfile(path))
        else:
            return
        for path in paths:
            if os.path.isfile(path):
                yield os.path.getsize(path)
            elif not os.path.islink(path):
                yield from list_sizes(path)
