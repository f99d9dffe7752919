"""Some notes only advise: the job still computes what the program API documents."""

from __future__ import annotations

import copy
from typing import Any

import pytest
from test_lightning import BASE
from trainerjobs import Run, list_notes

pytestmark = pytest.mark.filterwarnings("ignore")

PROGRAM = """
def dataset(config): return Subset(data, range(16))
def model(config):
    torch.manual_seed(0)
    module = Module()
    del module.net[2]  # the job would switch this dropout on
    module.register_buffer("shift", torch.zeros(5))
    return module
def loss(model, batch):
    outputs = model.net(batch[0] + model.shift)
    model.shift.copy_(batch[0].mean(0))
    return F.cross_entropy(outputs - outputs.mean(0), batch[1], reduction="sum")
def optimizer(model, config):
    sgd = optim.SGD(model.parameters(), lr=0.3)
    return [sgd], [schedules.StepLR(sgd, 1, 0.8)]
"""
SKIPPING = """
def optimizer(model, config): return optim.SGD(model.parameters(), lr=0.3)
def update(model, parts, step):
    if step % 2: parts.step()
"""


@pytest.mark.parametrize(
    ("rest", "notes"),
    [
        ("", ["global_step", "another value in each", "only its shard", "without an interval"]),
        (SKIPPING, ["leaves a gradient unused"]),
    ],
)
def test_a_program_with_advice_trains_as_a_plain_loop(rest: str, notes: list[str]) -> None:
    source, program = BASE + PROGRAM + rest, dict[str, Any]()
    exec(source, program)
    model = program["model"]({})
    first, parts = copy.deepcopy(model.state_dict()), program["optimizer"](model, {})
    for step in range(6):
        model.zero_grad()
        shift = model.shift.clone()
        for shard in 1, 0:  # both begin with the same buffer, and the step keeps that of shard 0
            model.shift.copy_(shift)
            start = step % 2 * 8 + shard * 4
            (program["loss"](model, program["data"][start : start + 4]) / 8).backward()
        if rest:
            program["update"](model, parts, step)
        else:
            parts[0][0].step()
            parts[1][0].step()

    run = Run(source)
    run.compare(first, model.state_dict())
    told = list_notes(source) + run.notes
    assert [note for note in notes if note not in told] == []
