"""Spells the immutable values of libraries, such as enums and dtypes, as texts for the state.

Reading such a text imports nothing, and calls no code that a checkpoint could choose freely.
"""

from __future__ import annotations

import contextlib
import enum
import sys
from collections.abc import Callable
from decimal import Decimal
from fractions import Fraction
from typing import Any, ClassVar, NamedTuple

import numpy
import torch

from ...core.patching import replace_attributes
from ...usercode.ownership import read_variables
from .object_names import OBJECT

# Is followed by the kind, a space, and the spelling. Checkpoints store this marker.
CONSTANT = OBJECT + "\0constant "
ENUM = "enum"


class Constants:
    # Those that the loader has imported. Another process may lack any other module.
    modules: ClassVar[frozenset[str]] = frozenset()
    is_hidden: ClassVar[bool] = False  # no constant has a spelling


class Kind(NamedTuple):
    base: type
    spell: Callable[[Any], str]
    read: Callable[[str], object]


def read_torch_name(text: str) -> object:
    return vars(torch).get(text.removeprefix("torch."))


def spell_bounds(value: range | slice) -> str:
    return f"{value.start} {value.stop} {value.step}"


def read_bounds(text: str) -> list[Any]:
    return [None if word == "None" else int(word) for word in text.split()]


# Checkpoints store the keys.
KINDS = {
    "dtype": Kind(torch.dtype, str, read_torch_name),
    "layout": Kind(torch.layout, str, read_torch_name),
    "memory_format": Kind(torch.memory_format, str, read_torch_name),
    "device": Kind(torch.device, str, torch.device),
    "numpy.dtype": Kind(numpy.dtype, str, numpy.dtype),
    "complex": Kind(complex, repr, complex),
    "Decimal": Kind(Decimal, str, Decimal),
    "Fraction": Kind(Fraction, str, Fraction),
    "range": Kind(range, spell_bounds, lambda text: range(*read_bounds(text))),
    "slice": Kind(slice, spell_bounds, lambda text: slice(*read_bounds(text))),
}
BASES = enum.Enum, *(kind.base for kind in KINDS.values())


def record_modules() -> None:
    """Ends the loading. From here on, constants have a spelling."""
    Constants.modules = frozenset(sys.modules)


def hide_constants() -> contextlib.AbstractContextManager[None]:
    """Surrounds code for which no constant has a spelling."""
    return replace_attributes(Constants, is_hidden=True)


def spell_constant(value: object) -> str:
    """Returns a text from which read_constant gets an equal value of the same type, or ""."""
    if Constants.is_hidden or not Constants.modules or not issubclass(type(value), BASES):
        return ""
    if isinstance(value, enum.Enum):
        text = f"{CONSTANT}{ENUM} {spell_member(value)}"
        is_shared = type(value).__module__ in Constants.modules
        return text if is_shared and read_constant(text) is value else ""
    for name, kind in KINDS.items():
        if isinstance(value, kind.base):
            text = f"{CONSTANT}{name} {kind.spell(value)}"
            found = read_constant(text)
            return text if type(found) is type(value) and found == value else ""
    return ""


def spell_member(member: enum.Enum) -> str:
    """A combination of flags has no name of its own, so its number stands for it."""
    kind = type(member)
    name = member.name if member.name in kind.__members__ else member.value
    return f"{kind.__module__} {kind.__qualname__} {name}"


def read_constant(text: str) -> object:
    """Undoes spell_constant. Returns None for a text that means nothing in this process."""
    name, _, spelling = text.removeprefix(CONSTANT).partition(" ")
    with contextlib.suppress(KeyError, TypeError, ValueError, ArithmeticError, RuntimeError):
        if name == ENUM:
            return read_member(spelling)
        found = KINDS[name].read(spelling)
        return found if isinstance(found, KINDS[name].base) else None
    return None


def read_member(spelling: str) -> enum.Enum | None:
    module, path, name = spelling.split(" ", 2)
    kind: Any = sys.modules.get(module)
    for part in path.split("."):
        kind = (vars(kind) if isinstance(kind, type) else read_variables(kind)).get(part)
    if not isinstance(kind, enum.EnumMeta):
        return None
    if name not in kind.__members__ and issubclass(kind, enum.Flag):
        return kind(int(name))
    member: enum.Enum = kind.__members__[name]
    return member
