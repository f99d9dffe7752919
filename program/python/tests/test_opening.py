"""The opening names a port whose shards give another gradient than one batch, and no other."""

from __future__ import annotations

import sys
import tempfile
from typing import Any

import pytest

from ringleader_lane.checks.inspection import inspect_program
from ringleader_lane.core.objections import describe_objection
from ringleader_lane.runtime.program import Program

torch = pytest.importorskip("torch")

NETWORK = """
import numpy as np, torch
from torch import nn
from torch.nn import functional as F
from torch.utils.checkpoint import checkpoint

class Net(nn.Module):
    def __init__(self):
        super().__init__()
        self.table, self.norm, self.drop = nn.Embedding(500, 8), nn.BatchNorm1d(8), nn.Dropout()
        self.first, self.last = nn.Linear(8, 8), nn.Linear(8, 8)
        nn.init.zeros_(self.last.weight)

    def forward(self, x):
        return self.last(self.drop(self.norm(self.first(x)).relu()))

def dataset(config):
    return torch.randn(64, 8)

def model(config):
    return Net()

def optimizer(model, config):
    return torch.optim.SGD(model.parameters(), lr=0.1)

def errors(m, x):
    return (m(x) - x).square().sum(1)

def look_up(m, x):
    return m.table((x[:, 0].abs() * 9).long())

def match(a, b, labels=None):
    return F.cross_entropy(a @ b.T, torch.arange(len(a)) if labels is None else labels, reduction="sum")

def in_bfloat16(m, x):
    with torch.autocast("cpu", torch.bfloat16):
        return errors(m, x).float().sum()

class Augmented(list):
    def __getitem__(self, i):
        return super().__getitem__(i) + torch.randn(8)
"""

ARRAYS = """
import numpy as np
def dataset(config): return np.random.default_rng(0).normal(size=(64, 8)).astype("f4")
def init(config): return {"w": np.zeros(300, "f4"), "v": np.ones(300, "f4")}
def descend(p, x, penalty=0.0, scale=1.0):
    error, g = x @ p["w"][:8] - 1, penalty * p["w"]
    g[:8] += scale * error @ x
    return scale * (error**2).sum() / 2, {"w": g, "v": p["v"] * len(x)}
"""

DIFFERS, MEAN, ROUNDS = "another gradient for two shards", "objection mean-loss", "rounds most"


@pytest.fixture(autouse=True)
def hide_jax(monkeypatch: pytest.MonkeyPatch) -> None:
    """Other tests have used it."""
    monkeypatch.delitem(sys.modules, "jax", raising=False)


def loss(body: str, more: str = "") -> str:
    return f"{NETWORK}loss = lambda m, x: {body}\n{more}"


def joint(encoded: str, body: str) -> str:
    return f"{NETWORK}encode = lambda m, x: {encoded}\njoint_loss = lambda m, e: {body}"


def arrays(body: str) -> str:
    return f"{ARRAYS}gradient = lambda p, x: {body}"


WRONG = {
    "a mean": (loss("errors(m, x).mean()"), MEAN),
    "a mean with its count": (loss("(errors(m, x).mean(), len(x))"), MEAN),
    "a mean with noise": (loss("errors(m, x + torch.randn_like(x) / 9).mean()"), MEAN),
    "a sum with the count 1": (loss("(errors(m, x).sum(), 1)"), DIFFERS),
    "a mean beside a sum": (loss("errors(m, x).sum() + m.first(x).abs().mean()"), DIFFERS),
    "a penalty": (loss("errors(m, x).sum() + m.first.weight.square().sum()"), DIFFERS),
    "a penalty on zeros": (loss("errors(m, x).sum() + m.last.weight.square().sum()"), DIFFERS),
    "a penalty in bfloat16": (loss("in_bfloat16(m, x) + m.first.weight.square().sum()"), DIFFERS),
    "a small penalty on a table": (
        loss("errors(m, x + look_up(m, x)).sum() + 1e-6 * m.table.weight.square().sum()"),
        "table.weight " + DIFFERS,
    ),
    "a root of the sum": (loss("errors(m, x).sum().sqrt()"), DIFFERS),
    "the hardest example": (loss("(errors(m, x).max(), len(x))"), MEAN),
    "augmented examples": (
        loss("errors(m, x).sum() + m.first.bias.sum()", "dataset = lambda c: Augmented(torch.randn(64, 8))"),
        DIFFERS,
    ),
    "negatives from the batch": (loss("match(m(x), m(-x))"), "sees only its shard"),
    "partners from the batch": (loss("errors(m, 0.7 * x + 0.3 * x.flip(0)).sum()"), DIFFERS),
    "a weighted mean": (loss("(errors(m, x) @ x[:, 0].softmax(0), 1)"), "no weighted mean"),
    "a root of the mean": (loss("errors(m, x).mean().sqrt() * len(x)"), DIFFERS),
    "a penalty after a warm-up": (
        f"{NETWORK}loss = lambda m, x, step: errors(m, x).sum() + step * m.first.weight.square().sum()",
        "once for each of the 4 shards",
    ),
    "a feature that drowns the others": (
        loss("m.first(x * torch.tensor([1e9, *[1] * 7])).sum()"),
        "rounds most of the gradient of first.weight",
    ),
    "stacked views": (joint("m(torch.cat([x, x.flip(1)]))", "match(*e.chunk(2))"), DIFFERS),
    "labels of a shard": (joint("(m(x), m(-x), torch.arange(len(x)))", "match(*e)"), DIFFERS),
    "time first": (joint("torch.stack([m(x), m(-x)])", "match(e[0], e[-1])"), DIFFERS),
    "centred in a shard": (joint("m(x) - m(x).mean(0)", "match(e, e.flip(1))"), DIFFERS),
    "a joint mean": (joint("errors(m, x)", "e.mean()"), MEAN),
    "a mean of NumPy": (arrays("(lambda t, g: (t, {**g, 'v': p['v']}))(*descend(p, x, scale=1 / len(x)))"), MEAN),
    "a penalty of NumPy": (arrays("descend(p, x, 2.0)"), "w " + DIFFERS),
    "a lost penalty": (
        loss("errors(m, x).sum() + m.table.weight[::16].sum() * len(x) + 1e-9 * len(x) * m.table.weight.square().sum()"),
        "rounds most of the gradient of table.weight to 0",
    ),
    "a lost tensor": (loss("(m.first(x) * 1e-9 + m.norm.bias + m.last.bias).sum()"), "rounds most of the gradient of first.weight, first.bias"),
    "a lost joint penalty": (
        joint("m.table(torch.arange(0, 500, 16)).sum() * x.abs()", "e.sum() + 1e-9 * m.table.weight.square().sum()"),
        ROUNDS,
    ),
}  # fmt: skip

RIGHT = {
    "a sum": loss("errors(m, x).sum()"),
    "a mean with the count 1": loss("(errors(m, x).mean() + m.first.weight.square().sum(), 1)"),
    "a count of tokens": loss("((m(x) * (x > 0)).square().sum(), (x > 0).sum())"),
    "a penalty for each example": loss("(errors(m, x) + m.table.weight.square().sum()).sum()"),
    "bfloat16": loss("in_bfloat16(m, x)"),
    "mixup": loss("errors(m, 0.7 * x + 0.3 * x[torch.randperm(len(x))]).sum()"),
    "a weighted sum": loss("errors(m, x) @ x[:, 0].exp()"),
    "noise": loss("errors(m, x + torch.randn_like(x)).sum()"),
    "rare noise": loss("errors(m, x * torch.tensor(np.random.rand(len(x), 1) > 0.1)).sum()"),
    "noise of its own generator": loss(
        "errors(m, x + torch.randn(x.shape, generator=torch.Generator().manual_seed(1))).sum()"
    ),
    "joint noise of its own generator": joint(
        "m(x + torch.randn(x.shape, generator=torch.Generator().manual_seed(1)))", "match(e, e.flip(1))"
    ),
    "noise of NumPy's new generator": arrays("descend(p, x + np.random.default_rng(1).random(x.shape, 'f4'))"),
    "a reentrant checkpoint": loss("checkpoint(m.last, m.first(x), use_reentrant=True).sin().sum()"),
    "a gradient of rounding errors": loss("(m.first(x) + m.norm.bias.sum()).softmax(1)[:, 0].sum()"),
    "only full batches": loss("errors(m, x.view(8, 8)).sum()"),
    "augmented examples": loss("errors(m, x).sum()", "dataset = lambda c: Augmented(torch.randn(64, 8))"),
    "a collate that masks": loss("errors(m, x).sum()", "collate = lambda e: F.dropout(torch.stack(e))"),
    "a collate that writes": loss(
        "errors(m, x).sum()",
        "dataset = lambda c: Augmented(torch.randn(64, 8))\ncollate = lambda e: torch.stack([x.mul_(2) for x in e])",
    ),
    "a loss with the step": f"{NETWORK}loss = lambda m, x, step: errors(m, x).sum() / (1 + step)",
    "two views": joint("(m(x), m(x.flip(1)))", "match(*e)"),
    "a joint penalty": joint("m(x)", "match(e, e.flip(1)) + m.first.weight.square().sum()"),
    "NumPy": arrays("descend(p, x, 0.1 * len(x))"),
}  # fmt: skip


def open_job(
    source: str, shards: int = 4, size: int = 8, bits: int = 23, recipe: bool = True
) -> str:
    """Returns the notes and the objections."""
    request: Any = {
        **{"file": "/program.py", "source": source, "config": {}, "seed": 1, "device": "cpu"},
        **{"recipe": recipe and "def optimizer" in source, "sparse": False, "shards": shards},
        **{"withheld": [], "project": "", "files": {}},
    }
    program = Program(request, [])
    program.open_network({"steps": 9, "steps_per_epoch": 2})
    flags = dict.fromkeys(
        ("load", "clear", "early", "doubts", "repeated", "owns_buffers", "joint", "keep"), False
    )
    asked = [
        {
            **flags,
            "step": 0,
            "seed": 10 + s,
            "shard": s,
            "indices": list(range(s * size, (s + 1) * size)),
        }
        for s in range(shards if program.is_joint else min(shards, 2))
    ]
    request = {
        "shards": asked,
        "advise": True,
        "sample": 1,
        "batch": size,
        "imports": [],
        "bits": bits,
    }
    with tempfile.TemporaryFile() as file:
        answer = inspect_program(program, request, file.fileno())
    objections = [o for o in answer["objections"] if o["name"] != "unused-optimizer"]
    return "\n".join([*answer["notes"], *map(describe_objection, objections)])


@pytest.mark.parametrize("name", WRONG)
def test_wrong_port_is_named(name: str) -> None:
    source, want = WRONG[name]
    assert want in open_job(source)
    assert "joint_loss" in source or want in open_job(source, recipe=False)


@pytest.mark.parametrize("name", RIGHT)
def test_right_port_has_no_note(name: str) -> None:
    assert open_job(RIGHT[name]) == ""
    assert "joint_loss" in RIGHT[name] or open_job(RIGHT[name], recipe=False) == ""


@pytest.mark.parametrize("noise", ["0", "torch.randn_like(x)"])
@pytest.mark.parametrize("penalty", ["1e4", "1e4 * m.first.weight.square().sum()"])
def test_sum_with_a_large_penalty_is_no_mean(noise: str, penalty: str) -> None:
    source = loss(f"errors(m, x + {noise}).sum() + {penalty}")
    for seed in SEEDS[:3]:
        assert MEAN not in open_job(reseed(source, seed)), seed


def reseed(source: str, seed: int) -> str:
    """Gives a program other examples and first parameters."""
    return f"""{source}
made = dataset, model
dataset = lambda c: (torch.manual_seed({seed}), made[0](c))[1]
model = lambda c: (torch.manual_seed({seed} + 1000), made[1](c))[1]"""


SEEDS = range(10)
LAYERS = """
def model(config):
    m = nn.ModuleDict({'first': nn.Linear(8, 8), 'last': nn.Linear(8, 64), 'zeros': nn.Linear(8, 64)})
    for p in m.zeros.parameters():
        nn.init.zeros_(p)
    return m
"""


@pytest.mark.parametrize(
    "body",
    [
        "m.last(m.first(x)[:, :, None] * x[:, None]).softmax(1).square().sum()",
        "m.last(m.first(x)[:, :, None] * x[:, None]).log_softmax(1)[:, 0].sum()",
        "m.zeros(x[:, :7, None] * x[:, None]).log_softmax(1)[:, 0].sum()",
        "F.instance_norm(m.last(x[:, :, None] * x[:, None]).mT).sin().sum()",
        "(lambda h: ((h - h.mean(1, True)) * x[:, :7, None]).sum())(m.last(x[:, :7, None] * x[:, None]))",
    ],
)
def test_noise_of_attention_is_no_lost_gradient(body: str) -> None:
    """The true gradient of a bias is 0 in each of these."""
    for seed in SEEDS:
        assert open_job(reseed(loss(body, LAYERS), seed), size=16) == "", seed


@pytest.mark.parametrize("name", ["a lost penalty", "a lost tensor"])
def test_lost_gradient_is_named_for_each_seed(name: str) -> None:
    source, want = WRONG[name]
    for seed in SEEDS[:6]:
        assert want in open_job(reseed(source, seed), recipe=seed % 2 == 0), seed


def test_lost_gradient_of_changing_sign_is_named() -> None:
    """With dropout, the gradients of examples neither agree in sign nor add up."""
    body = "(F.dropout(m.first(x)) * x).sum() * 1e-9 + m.first.bias.sum() + m.last.weight.sum()"
    assert "rounds most of the gradient of first.weight" in open_job(loss(body, LAYERS))


def test_noise_and_lost_gradient_of_arrays() -> None:
    """Each 16th element has a large gradient."""
    noise = "(lambda h: (h - h.mean(1, keepdims=True)).sum((0, 1)))(x[:, :7, None] * p['v'] * w)"
    for small, is_lost in ((noise, False), ("1e-9 * x.sum() * p['v']", True)):
        source = arrays(
            f"(x.sum(), {{'w': 0 * p['w'], 'v': {small} + (np.arange(300) % 16 == 0) * 1e3}})"
        )
        source += "\nw = np.linspace(1, 2, 300, dtype='f4')"
        assert (ROUNDS in open_job(source)) == is_lost


@pytest.mark.parametrize(
    ("updates", "kept", "is_dropped"),
    [
        ("g * (n % 4 == 3)", "0", True),
        ("g * (n % 2 == 1)", "0", True),
        ("g * (n % 2 == 0)", "0", True),
        ("(kept + g) * (n % 4 == 3)", "(kept + g) * (n % 4 != 3)", False),
        ("np.sign(g) * n", "0", False),
    ],
)
def test_update_of_arrays_that_skips_gradients(updates: str, kept: str, is_dropped: bool) -> None:
    source = f"""{arrays("descend(p, x)")}
class Optimizer:
    def init(self, p):
        return np.zeros(()), np.zeros_like(p["w"])
    def update(self, gradients, state, p):
        (n, kept), g = state, gradients["w"]
        return {{"w": -({updates}), "v": 0 * p["v"]}}, (n + 1, 0 * g + {kept})
def optimizer(config): return Optimizer()"""
    assert ("leaves a gradient unused" in open_job(source)) == is_dropped


@pytest.mark.parametrize(
    ("term", "differs"), [("rows.sin()", False), ("(rows - rows.mean(0)).sin()", True)]
)
def test_rows_of_a_sparse_table_are_compared(term: str, differs: bool) -> None:
    rows = "F.embedding((x.abs() * 200).long() % 500, m.table.weight, sparse=True)"
    assert (DIFFERS in open_job(loss(f"(lambda rows: {term}.sum())({rows})"))) == differs


def test_one_shard_is_one_batch() -> None:
    assert open_job(WRONG["a penalty"][0], shards=1) == ""


def test_exact64_rounds_nothing_away() -> None:
    assert open_job(WRONG["a lost penalty"][0], bits=0) == ""


@pytest.mark.parametrize("size", [1, 2, 5])
@pytest.mark.parametrize("functions", ["loss", "encode"])
def test_no_batch_is_larger_than_a_shard(size: int, functions: str) -> None:
    """A larger one may not fit into memory, and the kernel would end the process."""
    body = "sizes(len(x)) or m.first(x).sum(1)"
    source = loss(f"{body}.sum()") if functions == "loss" else joint(body, "e.sum()")
    sizes: list[int] = []
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("builtins.sizes", sizes.append, raising=False)
        assert open_job(source, size=size) == ""
    assert max(sizes) == size
