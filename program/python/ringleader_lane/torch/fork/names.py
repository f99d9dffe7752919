"""Gives a source's tensors and layers the names of the fork, with or without torch.compile."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any, TypeVar

import torch

from ...core.messages import Beginning
from ...state.carryover import strip_compiled
from ...state.keeper import State
from ..tensors import list_tensors

T = TypeVar("T")


class Names:
    """Leaves a name as it is if the model has it, or has nothing like it."""

    def __init__(self, network: torch.nn.Module) -> None:
        tensors = list_tensors(network)[0]
        self.tensors = {strip_compiled(n): n for n in tensors} | {n: n for n in tensors}
        self.layers = [name for name, _ in network.named_modules()]

    def find_tensor(self, name: str) -> str:
        return self.tensors.get(name) or self.tensors.get(strip_compiled(name), name)

    def rename_keys(self, values: dict[str, T]) -> dict[str, T]:
        return {self.find_tensor(name): value for name, value in values.items()}

    def find_layers(self, names: Iterable[str]) -> list[str]:
        """A compiled layer has two names: that of its wrapper, and its own."""
        plain = set(map(strip_compiled, names))
        return [name for name in self.layers if strip_compiled(name) in plain]

    def rename_settings(self, settings: Any) -> Any:
        """Takes Settings or a Beginning. Fork.merge renames the extra states of layers."""
        renamed = {**settings, "resting": self.find_layers(settings["resting"])}
        for key in renamed.keys() & {"trained", "stored", "summed", "tables"}:
            renamed[key] = list(map(self.find_tensor, settings[key]))
        if "constants" in settings:
            renamed["constants"] = self.rename_keys(settings["constants"])
        return renamed


def rename_source(
    network: torch.nn.Module, state: State, beginning: Beginning | None
) -> tuple[State, Beginning | None]:
    names = Names(network)
    tree = state.tree.copy()
    if all(names.find_tensor(name) == name for name in (*state.tensors, *tree["constants"])):
        return state, beginning
    groups = {
        part: [[name and names.find_tensor(name) for name in group] for group in own]
        for part, own in tree["parts"]["groups"].items()
    }
    tree["parts"] = {**tree["parts"], "groups": groups}
    tree["settings"] = names.rename_settings(tree["settings"])
    tree["constants"] = names.rename_keys(tree["constants"])
    renamed = State(names.rename_keys(state.tensors), tree)
    return renamed, names.rename_settings(beginning) if beginning else beginning
