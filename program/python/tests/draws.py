"""Draws a small program, and compares a lane's sum with that of plain autograd."""

from __future__ import annotations

import os
import pathlib
import random
import sys
import types
from importlib.machinery import SourceFileLoader
from typing import Any

import numpy
import pytest
import torch
from sums import Memory, WorkerSum

from ringleader_lane.runtime.program import Program
from ringleader_lane.server.lane import Lane
from ringleader_lane.step.words import BLOCK, LARGE
from ringleader_lane.torch import lookups

SOURCE = pathlib.Path(__file__).with_name("drawnprogram.py").read_text()
SHARDS, EXAMPLES = 2, 7


def draw_tower(draw: random.Random, tables: int, device: str) -> dict[str, Any]:
    kinds = ["rows", "rows", "sum", "mean", "max", "weighted", "weighted"]
    lookup = draw.choice([*kinds, "sparse"] if device == "cpu" else kinds)
    return {
        "table": draw.randrange(tables),
        "lookup": lookup,
        "distinct": draw.choice([5, 30, 1000]),
        "stride": draw.choice([1, 7, 101]),
        "padding": draw.choice([None, None, 0, -1]),
        "by_frequency": lookup in ("rows", "sum") and draw.random() < 0.15,
        "tied": draw.random() < 0.2,
        "autocast": draw.random() < 0.2,
        "dropout": draw.choice([0, 0, 0.3]),
        "reentrant": draw.choice([None, None, None, False, False, True]),
    }


def draw_config(seed: int, device: str) -> dict[str, Any]:
    draw = random.Random(seed)
    widths = [draw.choice([1, 3, 7, 16, 17, 32, 50, 63, 64]) for _ in range(draw.randint(1, 2))]
    is_joint = draw.random() < 0.35
    return {
        "tables": [(draw.choice([45, *3 * [LARGE // w + draw.randint(1, 99)]]), w) for w in widths],
        "towers": [draw_tower(draw, len(widths), device) for _ in range(draw.randint(1, 3))],
        "unused": draw.choice([1, 16, 64, LARGE + 3]),
        "hidden": draw.choice([5, 33, LARGE // 12 + 1]),
        "last": draw.choice(["loop", "loop", "break", "stray"]),
        "compiled": draw.choices([None, "last", "all"], [88, 10, 2])[0],
        "ids": draw.choice(["int64", "int64", "int32"]),
        "joint": is_joint,
        "keeps_graphs": draw.random() < 0.7,
        "custom_optimizer": is_joint or draw.random() < 0.5,
        "word_bytes": draw.choice([4, 4, 3, 2, 8]),
    }


def ask(shard: int, **fields: Any) -> Any:
    indices = [(5 * i + shard) % 32 for i in range(EXAMPLES)]
    flags = ("clear", "early", "doubts", "repeated", "joint", "keep")
    return {
        **dict.fromkeys(flags, False),
        **{"step": 1, "seed": 9 + shard, "shard": shard, "indices": indices, "load": not shard},
        **{"owns_buffers": not shard, "settings": None, "want": None, "attached": [], **fields},
    }


class DrawnLane:
    """A lane in this process, and what a worker would give it."""

    def __init__(self, config: dict[str, Any], seed: int, device: str) -> None:
        source = SOURCE if config["joint"] else f"{SOURCE}\nloss = separate_loss"
        request: Any = {
            **{"file": "/program.py", "source": source, "config": config, "seed": seed},
            **{"device": device, "recipe": config["custom_optimizer"], "sparse": False},
            **{"shards": SHARDS, "withheld": [], "project": "", "files": {}},
            "corrections": ["", "gpu_default", "gpu_default cpu_tensors"][seed % 3],
        }
        self.config, self.program = config, Program(request, [])
        with pytest.MonkeyPatch.context() as patch:  # the draw before has used the device
            patch.setattr(torch.cuda, "is_initialized", lambda: False)
            self.program.open_network({"steps": 9, "steps_per_epoch": 3})
        network = self.program.network
        self.first = {name: p.detach().clone() for name, p in network.parameters.items()}
        self.lane = Lane(self.program)
        if config["custom_optimizer"]:
            start: Any = {"name": "pytest", "alone": True, "restore": False, "fork": None}
            tensors = self.lane.start({**start, "job": "", "constants": {}})["summed"]
        else:
            tensors = [{"name": name, "shape": list(p.shape)} for name, p in self.first.items()]
            values = torch.cat([p.ravel() for p in self.first.values()]).numpy()
            parameters = Memory(values.nbytes)
            parameters.view("f4")[:] = values
            bind: Any = {"hash_instead_of_mprotect": True, "trains": True, "extras": True}
            self.lane.bind({**bind, "spans": None, "tensors": tensors}, parameters.send())
        self.sizes = {t["name"]: int(numpy.prod(t["shape"])) for t in tensors}
        self.vector = Memory(4 * sum(self.sizes.values()))

    def compute_joint_loss(self) -> tuple[Any, list[bytearray]]:
        """Returns its gradient, and the slice of each shard."""
        asked = (ask(s, keep=self.config["keeps_graphs"]) for s in range(SHARDS))
        parts = [bytearray(self.lane.encode(r, self.vector.send())["attached"][0]) for r in asked]
        joint = ask(SHARDS, joint=True, indices=[], attached=parts, clear=True)
        slices = self.lane.gradient(joint, self.vector.send())["attached"][2:]
        return self.vector.view("f4").copy(), list(map(bytearray, slices))

    def add_shards(self, into: WorkerSum, slices: list[bytearray]) -> Any:
        into.begin_pass()
        request: Any = {"shards": [ask(s) for s in range(SHARDS)], "words": into.request}
        request |= {"batches": [], "early": False, "attached": slices}
        return self.lane.add_shards(request, self.vector.send(), *into.send())


def compute_plainly(lane: DrawnLane, device: str) -> list[Any]:
    """Returns the gradient of each shard, and then of the joint loss, without any code of ours."""
    sys.modules["plain_program"] = types.ModuleType("plain_program")  # Dynamo imports it
    config, module = lane.config, vars(sys.modules["plain_program"])
    exec(compile(SOURCE, "plain.py", "exec"), module)
    module["STRAY"] = module["STRAY"].to(device)
    # The backend eager changes no operator, but it adds the terms of a checkpoint in another order.
    model = module["model"]({**config, "compiled": "all" if config["compiled"] == "all" else None})
    parameters = dict(model.named_parameters())
    values = [lane.first[name] for name in parameters]
    if not config["custom_optimizer"]:  # which has them in one vector; kernels round by address
        parts = torch.cat([v.ravel() for v in values]).split([v.numel() for v in values])
        values = [part.view(v.shape) for part, v in zip(parts, values, strict=True)]
    for p, value in zip(parameters.values(), values, strict=True):
        p.data = value
    parameters = dict(model.to(device).named_parameters())

    def differentiate(root: Any, slope: Any = None) -> Any:
        for p in parameters.values():
            p.grad = torch.zeros_like(p)
        root.backward(slope)
        flat = {name: p.grad.cpu().numpy().ravel() for name, p in parameters.items()}
        return numpy.concatenate(
            [numpy.pad(flat[n], (0, size - len(flat[n]))) for n, size in lane.sizes.items()]
        )

    def call(function: str, shard: Any) -> Any:
        batch = torch.utils.data.default_collate(
            [lane.program.data.data[i] for i in shard["indices"]]
        )
        torch.manual_seed(shard["seed"])
        return module[function](model, batch.to(device))

    if not config["joint"]:
        return [differentiate(call("separate_loss", ask(s))) for s in range(SHARDS)]
    encoded = [call("encode", ask(s)) for s in range(SHARDS)]
    leaves = [e.detach().requires_grad_() for e in encoded]
    joint = differentiate(module["joint_loss"](model, torch.cat(leaves)))
    gradients = []
    for shard, leaf in enumerate(leaves):
        # A job seeds this pass anew. In PyTorch 2.14, a compiled reentrant checkpoint draws in it.
        torch.manual_seed(ask(shard)["seed"] ^ 2)
        gradients.append(differentiate(encoded[shard], leaf.grad))
    return [*gradients, joint]


def compare_draw(seed: int, device: str) -> None:
    """Raises an error if the sums differ."""
    config = draw_config(seed, device)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(lookups, "LARGE_TABLE", LARGE)  # so that tables can be small
        # Each opening of a program wraps or extends these.
        patch.setattr(SourceFileLoader, "get_code", SourceFileLoader.get_code)
        patch.setattr(os, "putenv", os.putenv)
        patch.setattr(os.environ, "__class__", type(os.environ))
        patch.setattr(sys, "path", sys.path[:])
        patch.setattr(sys, "argv", sys.argv)
        try:
            compare_sums(DrawnLane(config, seed, device), device)
        finally:
            if config["compiled"]:
                torch.compiler.reset()


def compare_sums(lane: DrawnLane, device: str) -> None:
    want = compute_plainly(lane, device)
    size = len(want[0])
    largest = numpy.maximum.reduceat(abs(numpy.array(want)).max(0), numpy.arange(0, size, BLOCK))
    # The words have all bits of a block's largest elements, and each third block needs carries.
    exponents = numpy.frexp(largest)[1].clip(-60) + 1 - numpy.arange(len(largest)) % 3
    into, slices = WorkerSum(size, lane.config["word_bytes"], exponents), []
    for _ in range(2):  # a lane that finds .grad in use leaves out a shortcut the next time
        if lane.config["joint"]:
            gradient, slices = lane.compute_joint_loss()
            numpy.testing.assert_array_equal(gradient, want[SHARDS])
        answer = lane.add_shards(into, slices)
        if "one_by_one" not in answer:
            break
    assert all(gradient.any() for gradient in want)
    into.check(want[:SHARDS], answer["attached"][-2:])
