"""A data set with a length, and what it has in common with a stream."""

from __future__ import annotations

import functools
import sys
from collections.abc import Callable, Collection, Sequence
from typing import Any, NamedTuple

from ..core.errors import ExampleError, Refused, list_some
from ..core.fingerprint import fingerprint
from ..core.messages import Position, ShardRequest
from ..core.seeds import seed_libraries
from ..usercode.paths import advise_relative
from .columns import Columns
from .generators import OwnGenerators

SAMPLED = 64  # examples in the fingerprint of a data set


class Examples(NamedTuple):
    """The examples of a shard in one step."""

    values: list[Any] | Columns
    name: Callable[[int], str]  # says which example of the data is at a place in values
    position: Position | None  # where the shard of a stream goes on
    # returns the part of each example of a stream, and its row there before shuffling
    list_rows: Callable[[], list[tuple[int, int]]] | None = None


def pick_examples(values: list[Any] | Columns, places: Sequence[int]) -> list[Any] | Columns:
    return values.pick(places) if isinstance(values, Columns) else [values[i] for i in places]


class IndexedData:
    """Reads data[i]. The worker decides the indices."""

    def __init__(self, data: Any, report_example: Callable[[], None]) -> None:
        self.data, self.report_example = data, report_example
        kind = type(data).__name__
        # A torch.utils.data.IterableDataset inherits a __getitem__ that only raises.
        inherited = getattr(sys.modules.get("torch.utils.data"), "Dataset", None)
        if inherited and getattr(type(data), "__getitem__", None) is inherited.__getitem__:
            kind, data = f"{kind} without __getitem__, such as an IterableDataset", iter(())
        if not hasattr(data, "__len__") or not hasattr(data, "__getitem__"):
            raise Refused(
                f"dataset returned a {kind}; want an object with len(data) and data[i], or, for "
                "data without an index, what.program.stream with a list of parts and read(part)",
                "dataset",
            )
        if len(data) == 0:
            raise Refused(f"dataset returned no examples{advise_relative()}", "dataset", local=True)
        self.generators = OwnGenerators(data=data)

    def __len__(self) -> int:
        return len(self.data)

    def read_shard(self, request: ShardRequest) -> Examples:
        indices = request["indices"]
        return Examples(self.read_examples(indices), lambda at: f"example {indices[at]}", None)

    def read_examples(self, indices: list[int]) -> list[Any]:
        """Reads examples. The worker looks for this name in the trace of a process that hangs."""
        if hasattr(self.data, "__getitems__"):
            return self.generators.read_seeded(lambda: self.read_together(indices))
        return self.generators.read_seeded(lambda: [self.read_example(i) for i in indices])

    def read_together(self, indices: list[int]) -> list[Any]:
        try:
            examples: list[Any] = self.data.__getitems__(indices)
        except Exception as error:
            for i in indices:  # one of them may fail alone too
                self.read_example(i)
            raise ExampleError(f"example {list_some(indices)}", error) from error
        self.report_example()
        return examples

    def read_example(self, index: int) -> Any:
        try:
            example = self.data[index]
        except Exception as error:
            raise ExampleError(f"example {index}", error) from error
        self.report_example()
        return example

    def hash_some(self) -> list[str]:
        """Returns hashes of some examples for the job's digest, so they must never change."""
        hashes = []
        for i in range(0, len(self), max(1, len(self) // SAMPLED)):
            seed_libraries(i)
            example = self.generators.read_seeded(functools.partial(self.read_example, i))
            hashes.append(fingerprint(example))
        return hashes

    def keep_shards(self, shards: Collection[int]) -> None:
        """Does nothing: only a stream has something open for a shard."""
