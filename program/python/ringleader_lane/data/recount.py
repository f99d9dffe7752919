"""Finds out whether a changed value in a part selects more rows, as a later last day does.

No job stores how long its parts were. So this makes the earlier part from its name, and reads both.
"""

from __future__ import annotations

import ast
import copy
import functools
from collections.abc import Callable, Mapping
from typing import Any

from ..core.seeds import seed_libraries
from ..core.streammessages import EarlierField, Recounted, RecountRequest
from .listing import list_fields, spell_part
from .streams import Stream


def recount_part(stream: Stream, request: RecountRequest) -> Recounted:
    part, read = stream.listing.values[request["place"]], stream.read
    earlier = restore_part(part, {field["label"]: field for field in request["fields"]})
    if isinstance(read, functools.partial) and "config" in read.keywords:
        read = functools.partial(read, config=read.keywords["config"] | (request["config"] or {}))
    return {
        "name": spell_part(earlier, [], stream.listing.clean_text),
        "before": count_examples(stream, lambda: read(earlier)),
        "now": count_examples(stream, lambda: stream.read(part)),
    }


def count_examples(stream: Stream, read: Callable[[], Any]) -> int:
    from .partreader import PartReader  # it imports NumPy, after the program's own imports

    seed_libraries(0)
    options = stream.options
    reader = PartReader(read, str, {} if options["columns"] else None, stream.report_example)
    while len(reader.read_examples(options["block"])):
        pass
    return reader.taken


def restore_part(value: Any, fields: Mapping[str, EarlierField], label: str = "") -> Any:
    """Returns a copy of a part with its earlier fields. The caller must check the copy's name."""
    if field := fields.get(label):
        return value if field["same"] else parse_value(field, value)
    below = (name[len(label) + 1 :] for name in fields if name.startswith(f"{label}/"))
    keys = dict.fromkeys(name.partition("/")[0] for name in below)
    inner = list_fields(value)
    if not isinstance(inner, Mapping):  # an item that is gone had the type of the last one
        items = [
            restore_part(inner[min(int(key), len(inner) - 1)], fields, f"{label}/{key}")
            for key in keys
        ]
        return getattr(value, "_make", type(value))(items)
    names = {f"{name}=": name for name in inner}
    # An empty collection has no field.
    made = {name: x for name, x in inner.items() if isinstance(x, (dict, list, tuple)) and not x}
    for key in keys:
        name = names.get(key, key[:-1])
        made[name] = restore_part(inner.get(name), fields, f"{label}/{key}")
    if isinstance(value, Mapping):
        return made
    value = copy.copy(value)
    for name, x in made.items():
        object.__setattr__(value, name, x)  # also in a frozen dataclass
    return value


def parse_value(field: EarlierField, present: Any) -> object:
    """A name has no types, so a path or a date gets that of the present value."""
    text = field["value"]
    if present is None or type(present) in (bool, int, float, str):
        return text if field["text"] else ast.literal_eval(text)
    if isinstance(present, (range, slice)):
        return type(present)(*ast.literal_eval(text[text.index("(") :]))
    return getattr(present, "fromisoformat", type(present))(text)
