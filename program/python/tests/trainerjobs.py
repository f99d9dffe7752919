"""Trains a program with a function trainer in this process, in the order of its examples."""

from __future__ import annotations

import json
import math
import struct
import tempfile
from typing import Any

import pytest
from sums import Memory

from ringleader_lane.checks.inspection import inspect_program
from ringleader_lane.runtime.errors import Refused
from ringleader_lane.runtime.lane import Lane
from ringleader_lane.runtime.program import Program

SHARDS, SIZE = 2, 4
PLAN = {
    **{"batch": SHARDS * SIZE, "seed": 1, "shuffle": "none", "drop_last": False},
    **{"validate": 0, "stop": {"patience": 0}, "waive": []},
}


def open_program(source: str, epochs: int = 3, **plan: Any) -> Program:
    request: Any = {
        **{"file": "/program.py", "source": source, "config": {}, "seed": 1, "device": "cpu"},
        **{"recipe": True, "sparse": False, "shards": SHARDS, "plan": {**PLAN, **plan}},
        **{"withheld": [], "project": "", "files": {}},
    }
    program = Program(request, [])
    per_epoch = math.ceil(len(program.data) / (SHARDS * SIZE))
    validates = bool(plan.get("validate"))
    program.open_network(
        {"steps": epochs * per_epoch, "steps_per_epoch": per_epoch, "validates": validates}
    )
    return program


def list_shards(program: Program, step: int) -> list[Any]:
    first = step % program.functions.steps_per_epoch * SHARDS * SIZE
    rest = range(first, min(first + SHARDS * SIZE, len(program.data)))
    flags = dict.fromkeys(("clear", "early", "repeated", "joint", "keep"), False)
    return [
        {
            **{**flags, "step": step, "seed": step, "shard": shard, "indices": indices},
            "doubts": False,
            **{"load": not shard, "owns_buffers": not shard, "settings": None, "attached": []},
        }
        for shard in range(SHARDS)
        if (indices := list(rest[shard * SIZE : (shard + 1) * SIZE]))
    ]


def list_notes(source: str, **plan: Any) -> str:
    """Does all that a submission does before the first step."""
    program = open_program(source, **plan)
    request: Any = {"shards": list_shards(program, 0), "advise": True, "sample": 1}
    request |= {"batch": SIZE, "imports": [], "bits": 0}
    with tempfile.TemporaryFile() as file:
        return "\n".join(inspect_program(program, request, file.fileno())["notes"])


def read_refusal(source: str, **plan: Any) -> str:
    with pytest.raises(Refused) as raised:
        list_notes(source, **plan)
    return str(raised.value)


class Run:
    """Has the weights of a job that has ended, its last evaluation, and its first named sums."""

    def __init__(self, source: str, **plan: Any) -> None:
        self.program = program = open_program(source, **plan)
        self.lane = lane = Lane(program)
        start: Any = {"name": "pytest", "alone": True, "restore": False, "fork": None}
        summed = lane.start({**start, "job": "", "constants": {}})["summed"]
        vector = Memory(4 * sum(tensor["shape"][0] for tensor in summed))
        self.sums: dict[str, float] = {}
        for step in range(program.functions.steps):
            is_due = plan.get("validate") and step and not step % program.functions.steps_per_epoch
            metrics = self.evaluate(step) if is_due else None
            total, answers = 0 * vector.view("f4"), []
            for shard in list_shards(program, step):
                vector.view("f4")[:] = 0
                answers.append(lane.gradient(shard, vector.send()))
                total += vector.view("f4")
            vector.view("f4")[:] = total / sum(answer["count"] for answer in answers)
            extras = [json.loads(answer["extra"]) for answer in answers]
            self.sums = self.sums or read_bits(extras[0]["sums"])
            request: Any = {"step": step, "seed": step, "shards": extras, "metrics": metrics}
            lane.update({**request, "check": False, "want": None}, vector.send())
        self.weights = program.functions.owner.network.state_dict()

    def evaluate(self, step: int) -> dict[str, int]:
        answer = self.lane.evaluate_here({"step": step, "outputs": ""})
        assert not answer["spoiled"]
        return {number["name"]: number["bits"] for number in answer["numbers"]}

    def read_numbers(self) -> dict[str, float]:
        return read_bits(self.evaluate(self.program.functions.steps))

    def compare(self, first: dict[str, Any], last: dict[str, Any], limit: float = 1e-5) -> None:
        """first and last are the weights before and after the library's own training."""
        assert self.weights.keys() == last.keys()
        assert max((last[name] - first[name]).abs().max() for name in last) > 20 * limit
        assert max((last[name] - self.weights[name]).abs().max() for name in last) < limit


def read_bits(bits: dict[str, int]) -> dict[str, float]:
    return {name: struct.unpack("<d", struct.pack("<Q", x))[0] for name, x in bits.items()}
