"""One call of the program's function read, from which a stream takes blocks of examples."""

from __future__ import annotations

import itertools
from collections.abc import Callable, Iterator
from typing import Any

from ..core.errors import ExampleError, Refused
from ..core.fingerprint import checksum_examples
from .columns import ColumnError, ColumnReader, Columns, Form, is_table, join_columns
from .snapshots import Snapshot, keep_example, restore_examples

Block = list[Any] | Columns  # a list has what keep_example returns


class PartReader:
    """Calls read only when examples are taken, so that the caller can seed its random numbers."""

    def __init__(
        self,
        read: Callable[[], Any],
        name_part: Callable[[], str],
        form: Form | None,
        report_example: Callable[[], None],
    ) -> None:
        """form is None unless read yields columns."""
        self.name_part, self.report_example = name_part, report_example
        self.examples = call_read(read, has_columns=form is not None)
        self.columns = None if form is None else ColumnReader(self.examples, form)
        self.taken = 0  # examples

    def read_examples(self, n: int) -> Block:
        """Takes n examples. The worker looks for this name in the trace of a process that hangs."""
        values: list[Any] = []
        try:
            if self.columns:
                for piece in self.columns.take(n):
                    values.append(piece)
                    self.taken += len(piece)
                    self.report_example()
                return join_columns(values)
            for example in itertools.islice(self.examples, n):
                values.append(keep_example(example))
                self.taken += 1
                self.report_example()
        except Refused:
            raise
        except ColumnError as error:
            where = f"at row {self.taken} of {self.name_part()}"
            raise Refused(
                f"read yields a table that does not fit {where}: {error}", "read"
            ) from None
        except Exception as error:
            raise ExampleError(f"example {self.taken} of {self.name_part()}", error) from error
        return values

    def join_pieces(self, pieces: list[Any]) -> Block:
        """Makes a batch of pieces of blocks. read must not run until collate has got it."""
        if self.columns:
            return join_columns(pieces)
        return restore_examples(list(itertools.chain(*pieces)))

    def checksum_block(self, block: Block, start: int) -> int:
        if isinstance(block, Columns):
            return block.checksum(start) if len(block) else start
        if Snapshot in map(type, block):
            return checksum_examples(restore_examples(block), start)
        return checksum_examples(block, start, plain=True)

    def read_first(self, n: int) -> Any:
        """Returns a list of the first examples, or a dict of their columns."""
        block = self.read_examples(n)
        return block.arrays if isinstance(block, Columns) else restore_examples(block)


def call_read(read: Callable[[], Any], has_columns: bool) -> Iterator[Any]:
    examples = read()
    if examples is None:
        raise Refused("read returned None; want a function that yields examples", "read")
    if has_columns and is_table(examples):  # a loop over it would give its columns or their names
        examples = [examples]
    yield from examples
