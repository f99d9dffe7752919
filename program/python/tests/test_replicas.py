"""Code that guards its collectives with WORLD_SIZE trains, and computes what real processes do."""

from __future__ import annotations

import inspect
import json
import os
import subprocess
import sys
from pathlib import Path

import pytest
from test_lightning import BASE
from trainerjobs import Run, inspect_source, list_notes

torch = pytest.importorskip("torch")
pytestmark = pytest.mark.filterwarnings("ignore")

TWO = {"shards": 2, "size": 4, "nproc": 2, "corrections": "world_size real_processes"}


CALLS = """
import json, torch
def call_all(call, op):
    found, new = [], lambda: torch.tensor([3, -2])
    for kind in op.SUM, op.MAX, op.MIN, op.PRODUCT, op.BAND, op.BXOR:
        call("all_reduce", x := new(), op=kind, async_op=True).wait()
        found.append(x)
    call("reduce", x := new(), 0)
    call("broadcast", y := new(), src=0)
    call("all_gather", parts := [0 * new(), 0 * new()], new())
    call("all_gather_into_tensor", joined := torch.zeros(4, dtype=torch.int64), new())
    call("all_gather_object", objects := [None, None], {"a": 1})
    return [t.tolist() for t in (*found, x, y, *parts, joined)] + objects
"""
WITH_GLOO = """
import sys, torch.distributed as dist
dist.init_process_group("gloo", "file://" + sys.argv[1], rank=int(sys.argv[2]), world_size=2)
print(json.dumps(call_all(lambda name, *a, **k: getattr(dist, name)(*a, **k), dist.ReduceOp)))
dist.barrier()
dist.destroy_process_group()  # or gloo's threads may keep the interpreter from exiting
"""


def test_the_stand_ins_agree_with_two_real_processes(tmp_path: Path) -> None:
    from ringleader_lane.usercode.replicas import STAND_INS, call_alone
    from ringleader_lane.usercode.world import REPLICATED

    def call(name: str, *arguments: object, **keywords: object) -> object:
        signature = inspect.signature(getattr(torch.distributed, name))
        return call_alone(name, signature, 2, *arguments, **keywords)

    command = [sys.executable, "-c", CALLS + WITH_GLOO, str(tmp_path / "group")]
    environment = os.environ | {"GLOO_SOCKET_IFNAME": "lo"}
    with subprocess.Popen([*command, "1"], env=environment, stdout=subprocess.DEVNULL):
        printed = subprocess.check_output([*command, "0"], env=environment, timeout=300)
    exec(CALLS, defined := {})
    real = json.loads(printed.splitlines()[-1])
    assert defined["call_all"](call, torch.distributed.ReduceOp) == real
    assert set(STAND_INS) == set(REPLICATED)


def write_module(factor: str) -> str:
    return f"""{BASE}
    def setup(self, stage):
        self.size = int(os.environ.get("WORLD_SIZE", 1))
    def average(self, x):
        x = x.detach().clone()
        if self.size > 1:
            all_reduce(x, torch.distributed.ReduceOp.AVG)
        return x
    def training_step(self, batch, index):
        loss = super().training_step(batch, index)
        self.log("mean", mean := self.average(loss))
        return loss * {factor}
    def validation_step(self, batch, index):
        self.log("val_loss", self.average(F.cross_entropy(self.net(batch[0]), batch[1])))
import os
from torch.distributed import all_reduce
loading.update(batch_size=4)"""


def test_a_metric_that_is_averaged_over_the_processes() -> None:
    assert not list_notes(write_module("1"), **TWO)
    run, plain = Run(write_module("1"), **TWO), Run(BASE + "loading.update(batch_size=4)", **TWO)
    assert run.weights.keys() == plain.weights.keys()
    assert all((x == plain.weights[name]).all() for name, x in run.weights.items())
    assert run.numbers["val_loss"] == plain.numbers["val_loss"]
    assert "times too large" not in run.notes


GATHER = "torch.distributed.all_gather([x] * self.size, x)"
IN_SANITY_CHECK = "assert self.trainer.sanity_checking"  # whose result is dropped


@pytest.mark.parametrize(
    ("hook", "call", "name"),
    [
        ("on_validation_epoch_end", "all_reduce(x)", "summed-total"),
        ("on_validation_epoch_end", GATHER, "gathered-copies"),
        ("on_train_epoch_end", GATHER, "gathered-copies"),
        ("on_validation_epoch_end", "torch.distributed.broadcast(x, 0)", ""),
        ("on_train_epoch_end", f"torch.distributed.is_initialized() and {GATHER}", ""),
        ("on_validation_epoch_end", "assert os.environ['WORLD_SIZE'] == '2'", ""),
        ("on_validation_epoch_end", f"{IN_SANITY_CHECK} or os.getenv('WORLD_SIZE') is None", ""),
        ("on_validation_epoch_end", f"{IN_SANITY_CHECK} or self.trainer.device_ids == [0]", ""),
        ("on_train_epoch_end", "assert self.trainer.device_ids == [0, 1]", ""),
    ],
)
def test_no_process_is_pretended_outside_of_a_step(hook: str, call: str, name: str) -> None:
    added = f"\n    def {hook}(self):\n        x = torch.ones(1); {call}\nimport os\n"
    source = write_module("1").replace("\nimport os\n", added)
    notes = Run(source, **TWO).notes
    assert [n for n in ("summed-total", "gathered-copies") if n in notes] == [name] * bool(name)
    if name:  # a run that has begun only gets a note
        notes = Run(source, **TWO | {"corrections": "world_size"}).notes
        assert name not in notes
        assert "has all examples" in notes


def test_a_loss_that_depends_on_such_a_mean_gets_an_objection() -> None:
    objections = inspect_source(write_module("mean"), **TWO)["objections"]
    assert [objection["name"] for objection in objections] == ["gathered-loss"]


def test_a_sampler_that_asks_the_group() -> None:
    def write_source(sampler: str) -> str:
        return f"""{BASE}
def load():
    import os
    spread = {sampler} if int(os.environ.get("WORLD_SIZE", 1)) > 1 else None
    return DataLoader(data, 4, sampler=spread), DataLoader(data, 5, sampler=spread)"""

    asking, told = "DistributedSampler(data)", "DistributedSampler(data, 2, 0)"
    assert Run(write_source(asking), **TWO).digest == Run(write_source(told), **TWO).digest
