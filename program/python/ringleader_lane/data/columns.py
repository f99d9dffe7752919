"""A stream of columns: read yields many rows at a time, and no Python runs for a single row."""

from __future__ import annotations

import sys
from collections.abc import Iterable, Iterator, Sequence
from typing import Any

from ..core.fingerprint import Checksum, add_value

Form = dict[str, str]  # for each column, its type and the shape of a row: "float32 [3]"
EXACT = 2.0**53  # a float64 holds all integers below this


class ColumnError(Exception):
    """What read has yielded is no table, or not one like the others."""


class Columns:
    """Rows, as a NumPy array for each column. The first axes have one length."""

    def __init__(self, arrays: dict[str, Any]) -> None:
        self.arrays = arrays

    def __len__(self) -> int:
        return len(next(iter(self.arrays.values()), ()))

    def pick(self, places: Sequence[int]) -> Columns:
        """Returns a copy of some rows."""
        import numpy

        at = numpy.asarray(places, numpy.intp)
        return Columns({name: array.take(at, 0) for name, array in self.arrays.items()})

    def cut(self, rows: slice) -> Columns:
        return Columns({name: array[rows] for name, array in self.arrays.items()})

    def checksum(self, start: int) -> int:
        digest = Checksum()
        digest.value = start
        add_value(digest, self.arrays)
        return digest.value

    def to_tensors(self) -> dict[str, Any]:
        """Returns numbers as tensors of PyTorch, and other columns as they are."""
        torch = sys.modules["torch"]
        return {
            name: torch.from_numpy(array) if array.dtype.kind in "biufc" else array
            for name, array in self.arrays.items()
        }


def join_columns(pieces: list[Columns]) -> Columns:
    import numpy

    if len(pieces) < 2:
        return pieces[0] if pieces else Columns({})
    names = pieces[0].arrays
    return Columns({name: numpy.concatenate([p.arrays[name] for p in pieces]) for name in names})


class ColumnReader:
    """Cuts what read yields into blocks. The lengths of its tables change no block."""

    def __init__(self, tables: Iterator[Any], form: Form) -> None:
        """All tables must have the form. If it is empty, the first one fills it in."""
        self.tables, self.form = tables, form
        self.rest = Columns({})  # of the last table

    def take(self, rows: int) -> Iterator[Columns]:
        """Yields the next rows in pieces, and fewer only at the end of the part."""
        while rows and (len(self.rest) or self.load_table()):
            piece, self.rest = self.rest.cut(slice(rows)), self.rest.cut(slice(rows, None))
            rows -= len(piece)
            yield piece

    def load_table(self) -> bool:
        for table in self.tables:
            arrays = {name: copy_column(name, column) for name, column in list_columns(table)}
            if count_rows(arrays):  # the columns of an empty file often lack their types
                self.check_form(arrays)
                self.rest = Columns({name: arrays[name] for name in sorted(arrays)})
                return True
        return False

    def check_form(self, arrays: dict[str, Any]) -> None:
        form = {name: describe_column(array) for name, array in arrays.items()}
        if not self.form:
            self.form.update(form)
        for name in {**self.form, **form}:
            here, usual = form.get(name, "missing"), self.form.get(name, "missing")
            if here != usual:
                raise ColumnError(
                    f"the column {name} is {here}, and {usual} in the first rows of the stream; "
                    "want the same columns, types and shapes in all parts"
                )


def is_arrow(value: Any) -> bool:
    """Tells whether a value is a table or a record batch of Arrow."""
    return hasattr(value, "column_names") and hasattr(value, "columns")


def is_table(value: Any) -> bool:
    return is_arrow(value) or hasattr(value, "items")


def has_rows(value: Any) -> bool:
    """Tells whether a value is a table whose columns all have the same several rows."""
    if is_arrow(value):
        return len(value) > 1
    if not isinstance(value, dict):
        return False
    lengths = {tuple(getattr(column, "shape", ()))[:1] for column in value.values()}
    return len(lengths) == 1 and min(lengths) > (1,)


def list_columns(table: Any) -> Iterable[tuple[str, Any]]:
    if is_arrow(table):
        columns = list(zip(table.column_names, table.columns, strict=True))
    else:
        columns = list(table.items()) if hasattr(table, "items") else []
    names = [name for name, _ in columns]
    if not names:
        raise ColumnError(
            f"it is a {type(table).__name__} without columns; want a dict of arrays, or a record "
            "batch or table of Arrow, because what.program.columns is true"
        )
    if not all(isinstance(name, str) for name in names) or len(set(names)) < len(names):
        raise ColumnError(f"its columns have the names {names[:8]}; want different texts")
    return columns


def copy_column(name: str, column: Any) -> Any:
    """Returns an array that read cannot change: it may fill its buffer again."""
    import numpy

    from .snapshots import copy_objects

    if type(column).__module__.startswith("pyarrow"):
        column = convert_arrow(name, column)
    elif hasattr(column, "detach"):
        column = column.detach().numpy()
    if isinstance(column, numpy.memmap) and column.mode == "r":  # it may exceed the memory
        return column.view(numpy.ndarray)
    if getattr(column, "mask", None) is not None and isinstance(column, numpy.ma.MaskedArray):
        raise ColumnError(f"the column {name} is a masked array; want column.filled(value)")
    try:
        array = numpy.array(column, order="C")
    except ValueError:
        raise ColumnError(
            f"the rows of the column {name} differ in length; want one length, a list array of "
            "Arrow, or an array of objects"
        ) from None
    if array.ndim == 0:
        raise ColumnError(
            f"the column {name} is one {type(column).__name__}; want an array of rows"
        )
    if array.dtype.kind == "f":
        check_floats(name, column, array)
    return copy_objects(array) if array.dtype.kind == "O" else array


def check_floats(name: str, column: Any, array: Any) -> None:
    """Refuses integers that have become floats: beside a null, or with other values."""
    import numpy

    if "int" in (kind := str(getattr(column, "dtype", ""))).lower():  # of pandas or Polars
        raise refuse_nulls(name, int(numpy.isnan(array).sum()), kind)
    if isinstance(column, (list, tuple)) and (large := abs(array) >= EXACT).any():
        for given in numpy.array(column, object)[large]:
            if isinstance(given, (int, numpy.integer)) and int(given) != int(float(given)):
                raise ColumnError(
                    f"the column {name} has the integer {given} among values that make it an "
                    "array of floats; want an array of int64 or uint64, without nulls"
                )


def refuse_nulls(name: str, nulls: int, kind: Any) -> ColumnError:
    return ColumnError(
        f"the column {name} has {nulls} nulls, which {kind} cannot hold in an array; "
        "want fill_null or drop_null in read"
    )


def find_inner_nulls(column: Any) -> Any:
    """Returns integers with nulls inside of the lists, maps and structs of Arrow, or None."""
    types = sys.modules["pyarrow"].types
    if types.is_integer(column.type):
        return column if column.null_count else None
    if types.is_struct(column.type):
        inner = [column.field(i) for i in range(column.type.num_fields)]
    elif types.is_dictionary(column.type):
        inner = [column.dictionary_decode()]
    else:
        inner = [getattr(column, way) for way in ("values", "storage") if hasattr(column, way)]
    return next((x for x in map(find_inner_nulls, inner) if x is not None), None)


def convert_arrow(name: str, column: Any) -> Any:
    """A list of a fixed size becomes an axis, and any other list an array of arrays."""
    arrow = sys.modules["pyarrow"]
    if isinstance(column, arrow.ChunkedArray):
        column = column.chunk(0) if column.num_chunks == 1 else column.combine_chunks()
    if arrow.types.is_dictionary(column.type):
        column = column.dictionary_decode()
    is_axis = arrow.types.is_fixed_size_list(column.type)
    is_whole = arrow.types.is_integer(column.type) or arrow.types.is_boolean(column.type)
    if column.null_count and (is_axis or is_whole):  # ids would become floats
        raise refuse_nulls(name, column.null_count, column.type)
    if is_axis:
        values = convert_arrow(name, column.flatten())
        return values.reshape(len(column), column.type.list_size, *values.shape[1:])
    if find_inner_nulls(column) is not None:  # one null makes floats of the ids of all rows
        column = column.take(arrow.array(range(len(column)), "int64"))  # a slice has other rows'
        if (inner := find_inner_nulls(column)) is not None:
            raise refuse_nulls(name, inner.null_count, column.type)
    return column.to_numpy(zero_copy_only=False)


def count_rows(arrays: dict[str, Any]) -> int:
    first, rows = next((name, len(array)) for name, array in arrays.items())
    for name, array in arrays.items():
        if len(array) != rows:
            raise ColumnError(
                f"the column {name} has {len(array)} rows, and {first} has {rows}; want one length"
            )
    return rows


def describe_column(array: Any) -> str:
    kind = {"U": "str", "S": "bytes"}.get(array.dtype.kind, str(array.dtype))  # of any width
    return f"{kind} {list(array.shape[1:])}" if array.ndim > 1 else kind
