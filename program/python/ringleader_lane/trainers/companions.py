"""The functions that a program has beside trainer."""

from __future__ import annotations

import copy
import inspect
from typing import Any

import torch

from ..core.functions import Functions
from ..core.metrics import read_metrics
from ..core.signatures import read_signature

# The second parameter of each function that the job calls. With another one, it is a helper.
CALLED = {"evaluate": ("config", "_"), "export": ("dir", "folder", "path", "out", "_")}
UNCALLED = ("collate", "model", "loss", "optimizer", "update")


class Companions:
    def __init__(self, functions: Functions) -> None:
        self.functions = functions
        # The functions of a script have no meaning for a job.
        self.variables = {} if functions.is_script else vars(functions.module)

    def defines(self, name: str) -> bool:
        function = self.variables.get(name)
        return inspect.isfunction(function) and function.__globals__ is self.variables

    def has(self, name: str) -> bool:
        names = list(read_signature(self.variables[name]).parameters) if self.defines(name) else []
        return len(names) > 1 and names[1].startswith(CALLED[name])

    def list_notes(self, collate: object) -> list[str]:
        uncalled = [n for n in UNCALLED if self.defines(n) and self.variables[n] is not collate]
        notes = [f"the job does not call {name}, since trainer has its own" for name in uncalled]
        return notes + [
            f"the job does not call {name}; want {name}(model, {second})"
            for name, second in (("evaluate", "config"), ("export", "directory"))
            if self.defines(name) and not self.has(name)
        ]

    def call(self, name: str, *arguments: Any) -> Any:
        functions = copy.copy(self.functions)
        functions.owner, functions.wanted = functions.module, {}
        return functions.call(name, *arguments)

    def evaluate(self, model: torch.nn.Module, config: object) -> dict[str, float]:
        return read_metrics(self.call("evaluate", model, config)) if self.has("evaluate") else {}

    def export(self, model: torch.nn.Module, directory: str) -> None:
        if self.has("export"):
            self.call("export", model, directory)
