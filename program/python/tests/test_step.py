"""A lane's shards as words, against the gradients that it gives for one shard after the other."""

from __future__ import annotations

import json
import sys
from collections.abc import Iterator
from typing import Any

import numpy
import pytest
from sums import Memory, WorkerSum

from ringleader_lane.runtime.program import Program
from ringleader_lane.server.lane import Lane
from ringleader_lane.step.words import STOPPED

torch = pytest.importorskip("torch")

NETWORK = """
import torch
from torch import nn
from torch.nn import functional as F
from torch.utils.checkpoint import checkpoint

class Net(nn.Module):
    def __init__(self):
        super().__init__()
        self.table, self.first = nn.Embedding(70000, 8), nn.Linear(8, 130)
        self.large, self.norm = nn.Linear(130, 130), nn.BatchNorm1d(130)
        self.conv = nn.Conv2d(48, 48, 3).to(memory_format=torch.channels_last)

    def forward(self, x):
        return self.large(self.first(x).tanh()).square().sum() / 9

def dataset(config):
    return torch.randint(40, (32, 6)) ** 3

def model(config):
    return Net()

def optimizer(model, config):
    return torch.optim.SGD(model.parameters(), lr=0.1)

def loss(model, ids, step):
    weight, x = model.large.weight, model.table(ids[:, 0])
"""

BAG = "F.embedding_bag(ids, model.table.weight"

# The rest of loss.
ORDINARY = {
    "some parameters get no gradient": "return model(x)",
    "a layer is used twice": "return model(x) + model(x.flip(1))",
    "dropout and statistics": "return F.dropout(model.norm(model.first(x))).square().mean()",
    "channels last": "return model.conv(x.reshape(-1)[:9].view(3, 3).expand(1, 48, 3, 3)).sum()",
    "a gradient that is a view": "return weight.sum() + weight.T[3].sum() + x.sum()",
    "three lookups": "return model(x * model.table(ids[:, 1]) + model.table(ids).sum(1))",
    "a tied table": "return model(x) + (model.table(ids[:, 1]) @ model.table.weight.T).sin().mean()",
    "padding": "return model(F.embedding(ids, model.table.weight, padding_idx=27).sum(1))",
    "unused padding": f"return model({BAG}, padding_idx=-2))",
    "by frequency": "return model(F.embedding(ids.int() % 3, model.table.weight, scale_grad_by_freq=True))",
    "bags with weights": f"return model({BAG}, mode='sum', per_sample_weights=x[:, :6]))",
    "bags by maximum": f"return model({BAG}, mode='max') + {BAG}, mode='mean'))",
    "a penalty on a gradient": "return torch.autograd.grad(model(x), model.table.weight, create_graph=True)[0].square().sum()",
    "a hook that changes a gradient": "model.table.weight.register_hook(lambda g: g.clamp(-.01, .01)); return model(x)",
    "recomputed layers": "return checkpoint(lambda: model(model.table(ids)), use_reentrant=False)",
    "vmap": "return model(torch.vmap(model.table)(ids))",
}

USES_GRAD = {
    "two backward passes": "model(x.detach()).backward(); return model(x)",
    "a reentrant checkpoint": "return checkpoint(model, x, use_reentrant=True) + weight.sum()",
    "a write without a trace": "weight.grad is None or weight.grad.data[0, 0].add_(0.5); return model(x)",
    "a hook after the accumulation": "model.clip = getattr(model, 'clip', None) or weight.register_post_accumulate_grad_hook(lambda p: p.grad.data.mul_(.5) is None or None); return model(x)",
    "a sparse gradient": "return model(F.embedding(ids, model.table.weight, sparse=True))",
}


class Worker:
    """Asks a lane in this process for three shards."""

    def __init__(self, rest: str, has_recipe: bool, sparse: bool = False) -> None:
        request: Any = {
            **{"file": "/program.py", "source": f"{NETWORK}    {rest}\n", "config": {}, "seed": 1},
            **{"device": "cpu", "recipe": has_recipe, "sparse": sparse, "shards": 3},
            **{"withheld": [], "project": "", "files": {}},
        }
        self.program = program = Program(request, [])
        program.open_network({"steps": 9, "steps_per_epoch": 3})
        self.lane, self.told, self.settings = Lane(program), [], None
        program.tell = self.told.append
        bind: Any = {
            "hash_instead_of_mprotect": True,
            "trains": True,
            "extras": True,
            "spans": None,
        }
        if has_recipe:
            start = {"name": "pytest", "alone": True, "restore": False, "fork": None}
            tensors = self.lane.start({**start, "job": "", "constants": {}})["summed"]
        else:
            statistics = program.network.find_statistics(lambda: program.call_network(ask(0)))
            first = {**statistics, **program.first_values()}
            tensors = [{"name": name, "shape": list(x.shape)} for name, x in first.items()]
            values = numpy.concatenate([x.ravel() for x in first.values()])
            parameters = Memory(values.nbytes)
            parameters.view("f4")[:] = values
            self.lane.bind({**bind, "tensors": tensors}, parameters.send())
        self.sizes = {t["name"]: int(numpy.prod(t["shape"])) for t in tensors}
        self.statistics = sum(self.sizes[n] for n in getattr(program.network, "statistics", ()))
        self.vector = Memory(4 * sum(self.sizes.values()))
        self.sum = WorkerSum(sum(self.sizes.values()), 4, 0)

    def add_shards(self, early: bool = False) -> Any:
        self.sum.begin_pass()
        request: Any = {"shards": [ask(s) for s in range(3)], "words": self.sum.request}
        request |= {"batches": [], "early": early, "attached": []}
        return self.lane.add_shards(request, self.vector.send(), *self.sum.send())

    def compare(self, answer: Any) -> None:
        """Checks an answer and its words."""
        gradients = []
        for shard, got in enumerate(answer["shards"]):
            self.vector.view("f4")[:] = 0
            want = self.lane.gradient(ask(shard), self.vector.send())
            gradients.append(self.vector.view("f4").copy())
            rows, statistics = answer["attached"][2 * shard : 2 * shard + 2]
            assert want.pop("attached", [b""]) == [rows]
            assert gradients[-1][: self.statistics].tobytes() == statistics
            assert got == {**want, "nan": -1, "overflow": -1}
            gradients[-1][: self.statistics] = 0
        assert len(gradients) == 3
        assert all(gradient.any() for gradient in gradients)
        self.sum.check(gradients, answer["attached"][-2:])


def ask(shard: int) -> Any:
    return {
        **{"step": 1, "seed": shard, "shard": shard, "indices": [*range(8 * shard, 8 * shard + 8)]},
        **{"load": not shard, "clear": False, "early": True, "repeated": False, "want": None},
        "doubts": False,
        **{"owns_buffers": not shard, "settings": None, "joint": False, "attached": []},
    }


@pytest.fixture(autouse=True)
def restore_interpreter(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """The opening of a program changes these."""
    monkeypatch.setattr(sys, "path", sys.path[:])
    monkeypatch.setattr(sys, "argv", sys.argv)
    yield
    sys.modules.pop("ringleader_program", None)


@pytest.mark.parametrize("optimizer", ["built in", "own", "own, with tables"])
@pytest.mark.parametrize("name", ORDINARY)
def test_words_are_those_of_the_gradients(name: str, optimizer: str) -> None:
    worker = Worker(ORDINARY[name], optimizer != "built in", sparse="tables" in optimizer)
    worker.compare(worker.add_shards())
    worker.compare(worker.add_shards())  # after floats


@pytest.mark.parametrize("has_recipe", [False, True])
@pytest.mark.parametrize("name", USES_GRAD)
def test_a_program_that_uses_grad_gets_it(name: str, has_recipe: bool) -> None:
    worker = Worker(USES_GRAD[name], has_recipe)
    assert "uses .grad" in worker.add_shards()["one_by_one"]
    worker.compare(worker.add_shards())


def test_large_gradients_bypass_the_vector() -> None:
    worker = Worker("return model(x)", has_recipe=True)
    worker.vector.view("f4")[:] = 5
    answer = worker.add_shards()
    assert (worker.vector.view("f4")[: worker.sizes["table.weight"]] == 5).all()
    assert worker.program.network.gradient.bypass.gathered == {"table.weight"}
    assert json.loads(answer["shards"][0]["extra"])["touched"] == "111110000"
    assert torch.nn.functional.embedding.__module__ == "torch.nn.functional"


def test_an_id_beyond_a_large_table_has_the_usual_error() -> None:
    with pytest.raises(IndexError, match="index out of range"):
        Worker("return model(model.table(ids + 70000 * (step > 0)))", has_recipe=True).add_shards()


def add_early(worker: Worker) -> tuple[Any, set[str]]:
    """Returns an answer, and the tensors that were told. Their words have not changed since."""
    told: list[tuple[int, Any]] = []
    worker.program.tell = lambda notice: told.extend(
        (at, worker.sum.words[at : at + n].copy()) for at, n in notice.get("complete", ())
    )
    answer = worker.add_shards(early=True)
    for at, words in told if "shards" in answer else ():
        numpy.testing.assert_array_equal(words, worker.sum.words[at : at + len(words)])
    firsts, starts = [at for at, _ in told], worker.program.network.gradient.starts
    assert len(set(firsts)) == len(firsts)
    return answer, {name for name, at in starts.items() if at in firsts}


@pytest.mark.parametrize(("place", "name"), list(enumerate([*ORDINARY, *USES_GRAD])))
def test_words_are_complete_when_they_are_told(place: int, name: str) -> None:
    worker = Worker({**ORDINARY, **USES_GRAD}[name], has_recipe=place % 2 == 1)
    for _ in range(2 if name in USES_GRAD else 1):  # the process learns
        assert not add_early(worker)[1]
    answer, told = add_early(worker)
    assert "table.weight" in told
    assert "conv.weight" in told or "reentrant checkpoint" in name  # mostly unused
    worker.compare(answer)


# Each gives unused parameters a gradient, or changes one that is complete.
LATE = {
    "in the graph": "extra = model.conv.weight.sum() + model.conv.bias.sum()",
    "in a reentrant checkpoint": "extra = checkpoint(lambda x: x.sum() * model.conv.weight.sum(), x, use_reentrant=True)",
    "by a write to a small one": "x.register_hook(lambda g: (model.conv.bias.grad.data.add_(0.5), g)[1])",
    "by a write to a large one": "x.register_hook(lambda g: (model.conv.weight.grad.data.add_(0.5), g)[1])",
    "by scaling": "x.register_hook(lambda g: (model.large.bias.grad.data.mul_(0.5), g)[1])",
}


@pytest.mark.parametrize("name", LATE)
def test_a_gradient_that_first_comes_late_is_summed(name: str) -> None:
    rest = f"extra = 0\n    if getattr(loss, 'late', 0): {LATE[name]}\n    return model(x) + extra"
    worker = Worker(rest, has_recipe=False)
    add_early(worker)
    assert {"conv.weight", "conv.bias"} <= add_early(worker)[1]
    worker.program.module.loss.late = True
    assert ("one_by_one" in add_early(worker)[0]) == (name != "in the graph")
    for _ in range(2):  # one repetition is enough
        worker.compare(add_early(worker)[0])


def test_a_lane_stops_at_the_end_of_a_shard() -> None:
    worker = Worker("return model(x)", has_recipe=True)
    worker.program.module.loss = lambda model, ids: (
        worker.sum.header.put(STOPPED, 1),
        model(model.table(ids)),
    )[1]
    assert "given up" in worker.add_shards()["one_by_one"]
    assert worker.sum.header[0] == 1
