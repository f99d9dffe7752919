"""Writes a data set of Tiny-Snow/SeqRecBenchmark-Datasets as log.csv and titles.csv.

Usage: python seqrec.py proc.zip FOLDER. It needs NumPy 2.

The archive has pickled pandas frames. A pickle can call any function that it names, so this reader
admits only NumPy's constructors of arrays, and records the arguments of pandas' own.
"""

import csv
import pathlib
import pickle
import sys
import zipfile
from typing import Any

ADMITTED = {
    ("builtins", "slice"),
    ("numpy", "dtype"),
    ("numpy", "ndarray"),
    ("numpy._core.multiarray", "_reconstruct"),
    ("numpy._core.multiarray", "scalar"),
    ("numpy._core.numeric", "_frombuffer"),
}


class Recorded:
    """Keeps the arguments and the state of an object of pandas."""

    def __init__(self, *arguments: Any) -> None:
        self.arguments = arguments

    def __setstate__(self, state: Any) -> None:
        self.state = state


class FrameReader(pickle.Unpickler):
    def find_class(self, module: str, name: str) -> Any:
        if module.partition(".")[0] == "pandas":
            return Recorded
        module = module.replace("numpy.core", "numpy._core")
        if (module, name) not in ADMITTED:
            raise pickle.UnpicklingError(f"the archive names {module}.{name}: want only arrays")
        return super().find_class(module, name)


def read_rows(archive: zipfile.ZipFile, name: str) -> list[tuple[Any, ...]]:
    """Returns the rows of a frame. pandas stores columns of one type together, with their places."""
    with archive.open(name) as file:
        blocks = [b.arguments for b in FrameReader(file).load().state["_mgr"].arguments[0]]
    count = sum(len(values) for values, *_ in blocks)
    columns: list[Any] = [None] * count
    for values, places, *_ in blocks:
        indices = range(count)[places] if isinstance(places, slice) else places
        for index, column in zip(indices, values, strict=True):
            columns[index] = column
    return list(zip(*columns, strict=True))


def main(source: str, folder: pathlib.Path) -> None:
    with zipfile.ZipFile(source) as archive:
        users, titles = read_rows(archive, "user2item.pkl"), read_rows(archive, "item2title.pkl")
    folder.mkdir(parents=True, exist_ok=True)
    with (folder / "log.csv").open("w", newline="") as file:
        log = csv.writer(file, lineterminator="\n")
        log.writerow(["user", "item", "time"])
        for user, items, times in users:
            log.writerows((user, item, int(time)) for item, time in zip(items, times, strict=True))
    with (folder / "titles.csv").open("w", newline="", encoding="utf-8") as file:
        csv.writer(file).writerows([("item", "title"), *titles])


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    main(sys.argv[1], pathlib.Path(sys.argv[2]))
