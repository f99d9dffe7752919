"""The users of a data set of Ringleader."""

from __future__ import annotations

import mmap
from collections.abc import Iterator
from typing import Any, NamedTuple

import numpy


class Sequence(NamedTuple):
    """The actions of a user, oldest first, as numpy arrays of int64. They cannot be written to."""

    items: Any  # numbers in the catalogue, from 0 on
    times: Any  # milliseconds since 1970
    actions: Any  # numbers in actions_vocabulary of dataset.json


class Sequences:
    """The sequences of some users, in memory that the worker has filled."""

    def __init__(self, memory: mmap.mmap) -> None:
        numbers = numpy.frombuffer(memory, dtype=numpy.int64)
        users = int(numbers[0])
        self.ends = numbers[1 : users + 2]  # begins with 0
        self.columns = numbers[users + 2 :].reshape(3, -1)

    def __len__(self) -> int:
        return len(self.ends) - 1

    def __getitem__(self, i: int) -> Sequence:
        i = range(len(self))[i]  # refuses other numbers
        return Sequence(*self.columns[:, self.ends[i] : self.ends[i + 1]])

    def __iter__(self) -> Iterator[Sequence]:
        return map(self.__getitem__, range(len(self)))
