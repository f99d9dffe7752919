"""Remembers what an object holds, so that the changes of a call can be undone."""

from __future__ import annotations

import operator
from collections import deque
from typing import Any

from ..trainers.attributes.owners import is_users_object

CHANGEABLE = dict, list, set, deque


class Contents:
    """The attributes of an object, and of the containers and user's objects that it refers to.

    It keeps references and copies no values, so it does not notice a change within a tensor.
    """

    def __init__(self, holder: object) -> None:
        self.containers: list[tuple[Any, list[object]]] = []
        seen: set[int] = set()
        # The holder may refer to a whole data set, so each type is examined only once.
        ignored_types: set[type] = set()
        pending: list[Any] = [vars(holder)]
        while pending:
            value = pending.pop()
            kind = type(value)
            if kind in ignored_types or id(value) in seen:
                continue
            seen.add(id(value))
            if issubclass(kind, CHANGEABLE):
                members = list_members(value)
                self.containers.append((value, members))
                pending.extend(members)
            elif issubclass(kind, tuple):
                pending.extend(value)
            elif is_users_object(value) and hasattr(value, "__dict__"):
                pending.append(vars(value))
            else:
                ignored_types.add(kind)

    def restore(self) -> None:
        for container, members in self.containers:
            now = list_members(container)
            if len(now) != len(members) or any(map(operator.is_not, now, members)):
                refill_container(container, members)


def list_members(container: Any) -> list[object]:
    """Of a dict, returns each key followed by its value."""
    if isinstance(container, dict):
        return [member for pair in container.items() for member in pair]
    return list(container)


def refill_container(container: Any, members: list[object]) -> None:
    container.clear()
    if isinstance(container, dict):
        for key, value in zip(members[::2], members[1::2], strict=True):
            container[key] = value
    elif isinstance(container, set):
        container.update(members)
    else:
        container.extend(members)
