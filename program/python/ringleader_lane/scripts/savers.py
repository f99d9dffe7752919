"""Lets a user's subclass of ModelCheckpoint save, although the job has not called its hooks.

Calling the hooks after the training would give wrong results: one that averages the weights, for
example, would see only the steps that are saved. But some hooks do nothing except remember the
trainer or the module. If that holds for all of them, setting those attributes leaves the callback
as fit would. In any other case nothing is set, because the saving may take such an attribute as
the sign that the rest of the hooks' work is done.
"""

from __future__ import annotations

import ast
import inspect
from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING

from ..trainers.lightning.readers import parse_function
from ..trainers.unsupported import list_overridden
from .loading import print_note

if TYPE_CHECKING:
    from lightning.pytorch.callbacks import ModelCheckpoint

# The names of the hooks that fit may call before a checkpoint begin with one of these.
EARLIER_HOOKS = (
    *("on_fit_start", "on_sanity_", "on_train_start", "on_train_epoch_", "on_train_batch_"),
    *("on_validation_", "on_before_", "on_after_"),
)


class Saver:
    """Reads the source of a callback, which the user may edit once the training has begun."""

    def __init__(
        self, callback: ModelCheckpoint, base: type, is_unused: Callable[[str], bool]
    ) -> None:
        """is_unused tells whether the job waives a hook, or fit would never reach it."""
        self.callback = callback
        self.base = base
        overridden = list(list_overridden(callback, base))
        self.hooks = [name for name in overridden if name.startswith(EARLIER_HOOKS)]
        used = [name for name in self.hooks if not is_unused(name)]
        self.references: dict[str, str] = {}  # "trainer" or "module", by attribute
        if used == self.hooks:
            self.references = self.find_references()
        methods = [name for name in overridden if not name.startswith("on_")]
        unset = self.find_attributes(used, ast.Store) - self.references.keys()
        unset -= self.find_attributes(["setup"], ast.Store)
        self.lacking = unset & self.find_attributes(methods, ast.Load)

    def warn(self) -> None:
        if not self.lacking:
            return
        names = " and ".join(f"self.{name}" for name in sorted(self.lacking))
        print_note(
            f"{type(self.callback).__name__} reads {names} when it saves, but the job does not "
            "call the hooks that would set that, so the saving may fail after the training; set "
            "such attributes in setup, or read them from the trainer"
        )

    def supply(self, trainer: object, module: object) -> None:
        for name, role in self.references.items():
            setattr(self.callback, name, trainer if role == "trainer" else module)

    def find_references(self) -> dict[str, str]:
        """Returns what the hooks remember, or nothing if one of them may do anything else."""
        references: dict[str, str] = {}
        for name in self.hooks:
            for hook in self.parse_definitions(name):
                if hook is None or hook.decorator_list:
                    return {}
                for statement in hook.body:
                    if reference := read_reference(statement, hook):
                        references.update(reference)
                    elif not (calls_parent(statement, hook) or has_no_effect(statement)):
                        return {}
                if not any(calls_parent(statement, hook) for statement in hook.body):
                    break  # the parents' definitions never run
        return references

    def find_attributes(self, methods: list[str], use: type) -> set[str]:
        """Returns the attributes that some methods read (ast.Load) or assign (ast.Store)."""
        found: set[str] = set()
        for name in methods:
            for method in filter(None, self.parse_definitions(name)):
                for node in ast.walk(method):
                    if not isinstance(node, ast.Attribute) or not isinstance(node.ctx, use):
                        continue
                    if ast.unparse(node.value) == "self":
                        found.add(node.attr)
        return found

    def parse_definitions(self, name: str) -> Iterator[ast.FunctionDef | None]:
        """Yields each of the user's definitions of a method, or None if it has no source."""
        if name in vars(self.callback):
            yield None
        for kind in type(self.callback).__mro__:
            if kind not in self.base.__mro__ and name in vars(kind):
                yield parse_function(inspect.unwrap(vars(kind)[name]))


def read_reference(statement: ast.stmt, hook: ast.FunctionDef) -> dict[str, str]:
    """Returns {NAME: "trainer"} for self.NAME = trainer, likewise for the module, or nothing."""
    parameters = [parameter.arg for parameter in (*hook.args.posonlyargs, *hook.args.args)]
    roles = dict(zip(parameters[1:], ("trainer", "module"), strict=False))
    match statement:
        case ast.Assign([target], ast.Name(value)) | ast.AnnAssign(target, _, ast.Name(value)):
            owner, _, name = ast.unparse(target).partition(".")
            is_plain = name.isidentifier() and not name.startswith("__")  # Python renames __x
            if owner == "self" and is_plain and value in roles:
                return {name: roles[value]}
    return {}


def calls_parent(statement: ast.stmt, hook: ast.FunctionDef) -> bool:
    """Tells whether a statement only passes the hook's arguments on to super()."""
    call = statement.value if isinstance(statement, (ast.Expr, ast.Return)) else None
    match call:
        case ast.Call(ast.Attribute(ast.Call(ast.Name("super")), name), arguments, keywords):
            values = [a.value if isinstance(a, ast.Starred) else a for a in arguments]
            values += [keyword.value for keyword in keywords]
            return name == hook.name and all(isinstance(value, ast.Name) for value in values)
    return False


def has_no_effect(statement: ast.stmt) -> bool:
    """Tells whether a statement is pass, an ellipsis or a docstring."""
    if isinstance(statement, ast.Expr):
        return isinstance(statement.value, ast.Constant)
    return isinstance(statement, ast.Pass)
