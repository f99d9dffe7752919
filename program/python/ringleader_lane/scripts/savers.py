"""Lets a user's subclass of ModelCheckpoint save, although the job has not called its hooks.

Calling the hooks after the training would give wrong results: one that averages the weights, for
example, would see only the steps that are saved. But a hook often just remembers the trainer or
the module for the methods that save. Those two never change, so they can be supplied afterwards.
"""

from __future__ import annotations

import ast
import inspect
from collections.abc import Iterator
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

    def __init__(self, callback: ModelCheckpoint, base: type) -> None:
        self.callback = callback
        self.references: dict[str, str] = {}  # "trainer" or "module", by attribute
        self.lacking: set[str] = set()  # the attributes that only the hooks could set
        for name in list_overridden(callback, base):
            if name.startswith(EARLIER_HOOKS):
                for hook in parse_definitions(callback, base, name):
                    self.read_hook(hook)
        if self.lacking:
            # The callback may take a reference as the sign that its other attributes are set.
            self.lacking.update(self.references)
            self.references.clear()
        self.needed: set[str] = set()  # the lacking attributes that the other methods read
        for name in list_overridden(callback, base):
            if not name.startswith("on_"):
                for method in parse_definitions(callback, base, name):
                    read = {node.attr for node in list_attributes(method, ast.Load)}
                    self.needed |= read & self.lacking

    def read_hook(self, hook: ast.FunctionDef) -> None:
        parameters = [parameter.arg for parameter in (*hook.args.posonlyargs, *hook.args.args)]
        roles = dict(zip(parameters[1:], ("trainer", "module"), strict=False))
        assigned: dict[ast.AST, ast.AST | None] = {}  # the value of each target
        for node in ast.walk(hook):
            if isinstance(node, ast.Name) and isinstance(node.ctx, ast.Store):
                roles.pop(node.id, None)
            elif isinstance(node, ast.Assign):
                assigned.update(dict.fromkeys(node.targets, node.value))
            elif isinstance(node, ast.AnnAssign):
                assigned[node.target] = node.value
        for target in list_attributes(hook, ast.Store):
            value = assigned.get(target)
            if isinstance(value, ast.Name) and value.id in roles:
                self.references[target.attr] = roles[value.id]
            else:
                self.lacking.add(target.attr)

    def warn(self) -> None:
        if not self.needed:
            return
        names = " and ".join(f"self.{name}" for name in sorted(self.needed))
        print_note(
            f"{type(self.callback).__name__} reads {names} when it saves, but the job does not "
            "call the hooks that would set that, so the saving may fail after the training; set "
            "such attributes in setup, or read them from the trainer"
        )

    def supply(self, trainer: object, module: object) -> None:
        for name, role in self.references.items():
            setattr(self.callback, name, trainer if role == "trainer" else module)


def parse_definitions(callback: object, base: type, name: str) -> Iterator[ast.FunctionDef]:
    """Yields the source of a method in each of the user's classes, without its decorators' code."""
    for kind in type(callback).__mro__:
        if kind in base.__mro__ or name not in vars(kind):
            continue
        function = parse_function(inspect.unwrap(vars(kind)[name]))
        if function is not None:
            yield function


def list_attributes(method: ast.FunctionDef, use: type) -> Iterator[ast.Attribute]:
    """Yields each self.NAME that a method reads (ast.Load) or assigns (ast.Store)."""
    first = [parameter.arg for parameter in (*method.args.posonlyargs, *method.args.args)][:1]
    for node in ast.walk(method):
        if not isinstance(node, ast.Attribute) or not isinstance(node.ctx, use):
            continue
        if isinstance(node.value, ast.Name) and node.value.id in first:
            yield node
