"""Collects the measured reasons why a job's result would not be what its program asks for.

An objection does not interrupt the code that finds it. The next inspection or update hands it to
the worker, which compares it with the job's waivers: see program/objections.go. So one error can
list all of them, and a waiver changes nothing that Python computes.

Each name must be of a kind in internal/objection/kinds.go, or name a part of a trainer: see
trainers/unsupported.py. A finding that may be harmless is a note instead.
"""

from __future__ import annotations

from typing import ClassVar, TypedDict

from .errors import Code, Refused, find_function


class Objection(TypedDict):
    """See Objection in internal/objection."""

    name: str
    reason: str
    remedy: str


class Objections:
    found: ClassVar[dict[str, Objection]] = {}  # by name; the worker does not know them yet


class Objected(Refused):
    """The program cannot be opened any further before its job waives some objections."""

    def __init__(self, objections: list[Objection], local: bool = False) -> None:
        super().__init__(". ".join(map(describe_objection, objections)), local=local)
        self.objections = objections


def make_objection(name: str, function: str, reason: str, remedy: str) -> Objection:
    """function is the name of the program's function with which the reason begins."""
    place = find_function(Code.file, function)
    return {"name": name, "reason": f"{place}: {reason}" if place else reason, "remedy": remedy}


def add_objection(name: str, function: str, reason: str, remedy: str) -> None:
    Objections.found.setdefault(name, make_objection(name, function, reason, remedy))


def take_objections() -> list[Objection]:
    found, Objections.found = Objections.found, {}
    return list(found.values())


def describe_objection(objection: Objection) -> str:
    return "objection {name}: {reason}; {remedy}".format_map(objection)


def list_objections(error: BaseException) -> list[Objection]:
    """Returns the objections that have caused an error."""
    return error.objections if isinstance(error, Objected) else []
