"""Stands in for what a hook cannot have in a job, and names the hook that uses it."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from typing import ClassVar, NoReturn

from ...core.errors import Refused
from ...torch.private import tree_leaves

USES = (
    *("getattr", "getitem", "setitem", "iter", "len", "bool", "contains", "call", "eq", "ne"),
    *("lt", "le", "gt", "ge", "int", "float", "index", "neg", "abs", "round", "format", "array"),
    *(side + op for side in ("", "r") for op in ("add", "sub", "mul", "truediv", "mod", "pow")),
)


class Unavailable(Refused):
    """The user's code has used a Placeholder."""


class Running:
    """The hooks that this process is in, and an error that one of them may have caught."""

    hooks: ClassVar[list[str]] = []
    refusal: ClassVar[Refused | None] = None


@contextlib.contextmanager
def name_hook(name: str) -> Iterator[None]:
    """Surrounds the call of a hook. No except clause in it hides the use of a placeholder."""
    Running.hooks.append(name)
    try:
        yield
    finally:
        Running.hooks.pop()
        refusal, Running.refusal = Running.refusal, None
    if refusal:
        raise refusal


def refuse_use(what: str) -> NoReturn:
    hook = Running.hooks[-1] if Running.hooks else "a hook"
    error = Unavailable(f"trainer has {hook}, which uses {what}", "trainer")
    Running.refusal = error if Running.hooks else None
    raise error


class Placeholder:
    """May be passed on, and raises Unavailable at any other use."""

    def __init__(self, what: str) -> None:
        """what names the value, says why it is missing, and what is wanted."""
        self._what = what

    def __hash__(self) -> int:
        return id(self)

    def refuse(self, *_: object, **__: object) -> NoReturn:
        refuse_use(self._what)

    @classmethod
    def __torch_function__(
        cls,
        _: object,
        __: object,
        args: tuple[object, ...] = (),
        kwargs: dict[str, object] | None = None,
    ) -> NoReturn:
        found = (x for x in tree_leaves((args, kwargs)) if issubclass(type(x), Placeholder))
        Placeholder.refuse(next(found))


for use in USES:
    setattr(Placeholder, f"__{use}__", Placeholder.refuse)


class MissingBatch(Placeholder):
    """Is the batch of a hook. A test of its type counts as a use too."""

    def __init__(self) -> None:
        super().__init__(
            "the batch, and no worker has all of it; want that code in training_step, or the hook "
            "or its callback in what.program.waive, which leaves it uncalled"
        )

    __class__ = property(Placeholder.refuse)


class LongList(Placeholder):
    """Is a long list in a shard, which can only append to it."""

    def __init__(self, name: str) -> None:
        super().__init__(f"{name}, a list that is too long for each shard to get; want only append")
        self.appended: list[object] = []
        self.append, self.extend = self.appended.append, self.appended.extend


def is_placeholder(value: object) -> bool:
    return issubclass(type(value), Placeholder)
