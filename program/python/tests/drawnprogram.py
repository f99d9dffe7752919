"""A program that builds its model from the parts that its config names: see draws.py."""

from __future__ import annotations

import functools
from typing import Any

import torch
from torch import nn
from torch.nn import functional
from torch.utils.checkpoint import checkpoint

OUTPUTS, IDS = 12, 6  # of a tower; of an example
STRAY = torch.linspace(0.5, 1.5, OUTPUTS)  # stays on the CPU unless the job moves it

outside = torch.compiler.disable(lambda x: (x * STRAY).tanh())  # breaks a graph


def gate(x: Any) -> Any:
    for _ in range(2):  # after a break in a loop, Dynamo compiles only what the function calls
        gates = outside(x)
        x = (x + gates) * gates - gates
    return x


def break_once(x: Any) -> Any:
    return outside(x.sin() * x) + x


def scale(x: Any) -> Any:
    return outside(x)


class Tower(nn.Module):
    def __init__(self, parts: dict[str, Any], table: nn.Embedding) -> None:
        super().__init__()
        self.parts, self.table = parts, table
        self.weights = nn.Parameter(torch.rand(IDS))
        self.head = nn.Linear(table.embedding_dim, OUTPUTS)

    def look_up(self, ids: Any, weights: Any) -> Any:
        parts, table = self.parts, self.table.weight
        ids = ids % parts["distinct"] * parts["stride"] % len(table)
        options = {"padding_idx": parts["padding"], "scale_grad_by_freq": parts["by_frequency"]}
        if parts["lookup"] in ("rows", "sparse"):
            rows = functional.embedding(ids, table, **options, sparse=parts["lookup"] == "sparse")
            return (rows * weights[:, None]).sum(1)
        if parts["lookup"] == "weighted":
            options |= {"mode": "sum", "per_sample_weights": weights.repeat(len(ids), 1)}
            return functional.embedding_bag(ids, table, **options)
        return functional.embedding_bag(ids, table, **options, mode=parts["lookup"]) * weights[0]

    def compute(self, ids: Any, weights: Any) -> Any:
        parts, x = self.parts, self.look_up(ids, weights)
        if parts["tied"]:
            x = x + (x @ self.table.weight[:40].T).sin().mean(1, keepdim=True)
        with torch.autocast(ids.device.type, torch.bfloat16, enabled=parts["autocast"]):
            x = self.head(x)
        return functional.dropout(x.float(), parts["dropout"])

    def forward(self, ids: Any) -> Any:
        if self.parts["reentrant"] is None:
            return self.compute(ids, self.weights)
        return checkpoint(self.compute, ids, self.weights, use_reentrant=self.parts["reentrant"])


class Network(nn.Module):
    def __init__(self, config: dict[str, Any]) -> None:
        super().__init__()
        self.unused = nn.Parameter(torch.ones(config["unused"]))
        tables = [nn.Embedding(*shape) for shape in config["tables"]]
        self.towers = nn.ModuleList(Tower(t, tables[t["table"]]) for t in config["towers"])
        self.up, self.down = nn.Linear(OUTPUTS, config["hidden"]), nn.Linear(config["hidden"], 3)
        self.temperature = nn.Parameter(torch.ones(()))
        self.last = {"loop": gate, "break": break_once, "stray": scale}[config["last"]]
        if config["compiled"] == "last":
            self.last = torch.compile(self.last, backend="eager")
        self.compiles_all = config["compiled"] == "all"

    def compute(self, ids: Any) -> Any:
        x = functools.reduce(torch.add, [tower(ids + i) for i, tower in enumerate(self.towers)])
        return self.down(self.up(self.last(x)).tanh())

    def forward(self, ids: Any) -> Any:
        compute = (
            torch.compile(self.compute, backend="eager") if self.compiles_all else self.compute
        )
        return compute(ids)


def dataset(config: Any) -> Any:
    return torch.randint(1000, (32, IDS), dtype=getattr(torch, config["ids"]))


def model(config: Any) -> Any:
    return Network(config)


def optimizer(model: Any, _: Any) -> Any:
    return torch.optim.SGD(model.parameters(), lr=0.1)


def encode(model: Any, ids: Any) -> Any:
    return model(ids)


def joint_loss(model: Any, encoded: Any) -> Any:
    return (encoded @ encoded.flip(1).T * model.temperature).logsumexp(1).sum()


def separate_loss(model: Any, ids: Any) -> Any:
    """Is loss, unless the job has the joint one."""
    return model(ids).sin().sum()
