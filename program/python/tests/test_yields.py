"""What read may yield: examples in a buffer that it fills again, and tables of columns."""

from __future__ import annotations

import collections
import dataclasses
from collections.abc import Callable, Iterator
from typing import Any

import numpy
import pyarrow
import pytest

from ringleader_lane.core.errors import ExampleError, Refused
from ringleader_lane.core.fingerprint import checksum_examples
from ringleader_lane.data.collation import collate_examples
from ringleader_lane.data.columns import Columns, Form
from ringleader_lane.data.dataset import Examples
from ringleader_lane.data.partreader import PartReader
from ringleader_lane.data.survey import are_tables

Pair = collections.namedtuple("Pair", "ids label")


@dataclasses.dataclass
class Row:
    ids: Any


def open_reader(read: Callable[[], Any], form: Form | None = None) -> PartReader:
    return PartReader(read, lambda: "day-1", form, lambda: None)


def in_objects(value: Any) -> Any:
    array = numpy.empty(1, object)
    array[0] = value
    return array


# How an example holds a buffer of four numbers, and how to find the first of them again.
HOLDERS: dict[str, tuple[Callable[[Any], Any], Callable[[Any], Any]]] = {
    "array": (lambda b: b, lambda x: x[0]),
    "strided view": (lambda b: b[::2], lambda x: x[0]),
    "tuple": (lambda b: (1, b), lambda x: x[1][0]),
    "list in a dict": (lambda b: {"a": [b]}, lambda x: x["a"][0][0]),
    "namedtuple": (lambda b: Pair(b, 1), lambda x: x.ids[0]),
    "dataclass": (Row, lambda x: x.ids[0]),
    "memoryview": (memoryview, lambda x: x[0]),
    "record": (lambda b: b.view([("id", "i8")])[0], lambda x: x["id"]),
    "objects": (in_objects, lambda x: x[0][0]),
    "arrow": (lambda b: pyarrow.record_batch({"id": b}), lambda x: x["id"][0].as_py()),
}


@pytest.mark.parametrize("holder", HOLDERS)
def test_an_example_is_what_was_yielded(holder: str) -> None:
    hold, find = HOLDERS[holder]

    def read() -> Iterator[Any]:
        buffer = numpy.zeros(4, "i8")
        for buffer[:] in range(6):
            yield hold(buffer)

    reader = open_reader(read)
    batch: Any = reader.join_pieces([reader.read_examples(4), reader.read_examples(4)])
    assert [find(x) for x in batch] == list(range(6))


@pytest.mark.parametrize("holder", ["array", "strided view", "namedtuple", "dataclass", "objects"])
@pytest.mark.parametrize("dtype", ["int64", "bfloat16"])
def test_a_tensor_is_what_was_yielded(holder: str, dtype: str) -> None:
    torch = pytest.importorskip("torch")
    hold, find = HOLDERS[holder]

    def read() -> Iterator[Any]:
        buffer = torch.zeros(4, dtype=getattr(torch, dtype))
        for value in range(6):
            yield hold(buffer.fill_(value))

    reader = open_reader(read)
    batch: Any = reader.join_pieces([reader.read_examples(4), reader.read_examples(4)])
    assert [find(x) for x in batch] == list(range(6))


def test_examples_that_stay_keep_layout_identity_and_hash() -> None:
    table = numpy.asfortranarray(numpy.arange(12).reshape(4, 3))
    for examples in (list(table), [Row(1)], [lambda: 0], [(row.copy(), "a") for row in table]):
        reader = open_reader(examples.copy)
        block = reader.read_examples(9)
        assert reader.checksum_block(block, 7) == checksum_examples(examples, 7)
        if not isinstance(examples[0], tuple):
            assert list(map(id, reader.join_pieces([block]))) == list(map(id, examples))


def padded(garbage: int) -> Any:
    dtype = numpy.dtype([("a", "i1"), ("b", "i8")], align=True)
    array = numpy.full(2 * dtype.itemsize, garbage, "u1").view(dtype)
    array["a"], array["b"] = 1, 2
    return array


@pytest.mark.parametrize(
    "make",
    [
        lambda n: in_objects([f"size {n // 9}"]),
        lambda n: numpy.array([(1, [n // 9])], [("a", "i4"), ("b", "O")]),
        lambda n: numpy.array([(1, [n // 9])], [("a", "i4"), ("b", "O")])[0],
        lambda n: (padded(n), n // 9),
        lambda n: (padded(n)[0], n // 9),
    ],
)
def test_equal_data_has_equal_hashes(make: Callable[[int], Any]) -> None:
    readers = [open_reader([None, make(n)].copy) for n in (1, 2, 9)]
    a, b, other = (r.checksum_block(r.read_examples(2), 0) for r in readers)
    assert a == b != other


def read_columns(*tables: Any, rows: int = 100) -> Columns:
    block = open_reader(lambda: tables, {}).read_examples(rows)
    assert isinstance(block, Columns)
    return block


def test_lengths_of_tables_change_no_block() -> None:
    def read(length: int) -> Iterator[Any]:
        buffer = numpy.zeros(length, "i8")
        yield {"id": []}
        for first in range(0, 30, length):
            buffer[:] = range(first, first + length)
            yield {"id": buffer}

    for length in (1, 6, 30):
        reader = open_reader(lambda length=length: read(length), {})
        blocks: Any = [reader.read_examples(8) for _ in range(5)]
        assert list(map(len, blocks)) == [8, 8, 8, 6, 0]
        assert [i for b in blocks[:4] for i in b.arrays["id"]] == list(range(30))


def test_types_of_arrow() -> None:
    pairs = pyarrow.array([[0, 0], [1, 2], [3, 4]], pyarrow.list_(pyarrow.int32(), 2))
    words = pyarrow.array(["x", "a", "b"]).dictionary_encode()
    table = pyarrow.table({"pair": pairs, "word": words, "list": [[], [1], [2, 3]]})[1:]
    arrays = read_columns(table, table.to_batches()[0], rows=3).pick([1, 2]).arrays
    assert arrays["pair"].dtype == "int32"
    assert arrays["pair"].tolist() == [[3, 4], [1, 2]]
    assert arrays["word"].tolist() == ["b", "a"]
    assert [x.tolist() for x in arrays["list"]] == [[2, 3], [1]]


@pytest.mark.parametrize(
    ("second", "want"),
    [
        ({"id": [1.5]}, "at row 2 of day-1: the column id is float64, and int64 in the first rows"),
        ({"id": [[1, 2]]}, r"the column id is int64 \[2\], and int64"),
        ({"id": [1], "x": [1]}, "the column x is int64, and missing"),
        ({"id": [1], "x": [1, 2]}, "the column x has 2 rows, and id has 1"),
        ({"id": [[1], [1, 2]]}, "the rows of the column id differ in length"),
        ({"id": 1}, "the column id is one int"),
        ({"id": numpy.ma.array([1], mask=[True])}, "the column id is a masked array"),
        (pyarrow.table({"id": [1, None]}), "the column id has 1 nulls"),
        (pyarrow.table({"id": [[1, None], [2]]}), "the column id has 1 nulls"),
        (pyarrow.table({"id": [[[1, None]], []]}), "the column id has 1 nulls"),
        (pyarrow.table({"id": [{"a": 1}, {"a": None}]}), "the column id has 1 nulls"),
        ({"id": [2**53 + 1, 0.5]}, "the column id has the integer 9007199254740993 among"),
        ((numpy.ones(2),), "it is a tuple without columns"),
        ({0: [1]}, r"its columns have the names \[0\]"),
    ],
)
def test_tables_that_do_not_fit(second: Any, want: str) -> None:
    with pytest.raises(Refused, match=want):
        read_columns({"id": [1, 2]}, second)


ROWS = {"id": numpy.arange(3)}


@pytest.mark.parametrize("table", [ROWS, pyarrow.table(ROWS), pyarrow.record_batch(ROWS)])
def test_read_may_return_one_table(table: Any) -> None:
    assert open_reader(lambda: table, {}).read_first(9)["id"].tolist() == [0, 1, 2]


@pytest.mark.parametrize(
    ("examples", "batch", "noted"),
    [
        ([ROWS], 4, True),
        ([pyarrow.record_batch(ROWS)] * 2, 4, True),
        ([ROWS], 1, False),
        ([ROWS, ROWS], 4, False),  # sequences of tokens
        ([{"image": numpy.ones((3, 3)), "label": 1}], 4, False),
        ([{"label": numpy.ones(1)}], 4, False),
        ([{}], 4, False),
        ([numpy.ones(3)], 4, False),
    ],
)
def test_tables_without_columns(examples: list[Any], batch: int, noted: bool) -> None:
    assert are_tables(examples, batch) == noted


def test_a_batch_of_tables_names_the_field() -> None:
    tables = [pyarrow.record_batch({"id": range(n)}) for n in (2, 3)]
    with pytest.raises(ExampleError, match=r"what\.program\.columns"):
        collate_examples(numpy.stack, Examples(tables, str, None))
