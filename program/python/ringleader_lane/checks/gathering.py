"""Measures whether what a training step gathers from other processes reaches its gradient.

A shard gets only its own values. That is harmless for a logged metric, and wrong for a loss.
"""

from __future__ import annotations

import contextlib
from collections.abc import Collection
from typing import TYPE_CHECKING, cast

import torch

from ..core.errors import lacks_memory, list_some
from ..core.messages import ShardRequest
from ..core.objections import Objection, make_objection
from ..core.patching import replace_attributes
from ..core.probing import probe_program
from ..core.trainermessages import Measured
from ..runtime.keepers import open_keeper
from ..runtime.program import Program
from ..state.keeper import read_state
from ..torch.tensors import hash_tensors
from ..torch.trial import lend_model
from ..trainers.adapter import Adapter
from ..trainers.attributes.writes import record_writes
from ..usercode.world import World
from .allowance import limit_growth, measure_data
from .peers import Peers
from .probe import carry_writes
from .trial import Trials

if TYPE_CHECKING:
    from ..torch.recipe import TorchRecipe

DIRECTIONS = 1, -1
SPARE_BYTES = 128 << 20  # that a step with shifted values may need beyond an ordinary one


class Measurement:
    """Compares the gradients of one shard in one step."""

    def __init__(self, program: Program, shard: ShardRequest, peers: Peers, idle: int) -> None:
        """idle is the result of measure_data before the first step."""
        self.program = program
        self.adapter: Adapter = program.functions.owner
        self.shard = shard
        self.peers = peers
        self.idle = idle
        self.step_bytes = 0  # that steps without a shift have taken; a lane keeps freed memory

    def hash_gradients(self, direction: int = 0, shifted: Collection[str] = ()) -> list[int]:
        """Computes the shard twice: a gathered value may act through a buffer or a counter."""
        self.program.report_example()
        with (
            replace_attributes(self.peers, direction=direction, shifted=shifted),
            record_writes(self.adapter.hooks.tracker, set()),
            lend_model(self.adapter.network),
        ):
            first = self.hash_gradient()
            carry_writes(self.adapter)
            return first + self.hash_gradient()

    def hash_gradient(self) -> list[int]:
        network = self.adapter.network
        network.zero_grad()
        loss = self.program.call_network(self.shard)[0]
        with cast("TorchRecipe", self.program.network).make_tensors():
            torch.autograd.backward(loss.total)
        gradients = [p.grad for p in network.parameters() if p.grad is not None]
        return hash_tensors(gradients, self.adapter.find_device())

    def hash_shifted(self, direction: int, stacks: Collection[str]) -> list[int]:
        """Is hash_gradients with a limit on memory, since a shifted integer may become a size."""
        allowance = SPARE_BYTES + self.step_bytes
        try:
            with limit_growth(allowance):
                return self.hash_gradients(direction, stacks)
        except Exception as error:
            if not lacks_memory(error):
                raise
        with limit_growth(allowance), replace_attributes(self.peers, is_near=True):
            return self.hash_gradients(direction, stacks)

    def judge_sites(self, stacks: Collection[str], usual: list[int]) -> bool | None:
        """Tells whether a shift at some sites changes the gradient. None: the step has failed."""
        verdict: bool | None = False
        for direction in DIRECTIONS:
            try:
                if self.hash_shifted(direction, stacks) != usual:
                    return True
            except Exception:
                verdict = None
        return verdict

    def judge_step(self) -> dict[str, bool | None]:
        """Returns the verdict of judge_sites for each site that the step reaches, by stack."""
        peers = self.peers
        peers.has_group = False
        peers.lines.clear()
        World.sites.clear()
        usual = alone = self.hash_gradients()
        gatherers = set(peers.lines)
        questions = World.sites.keys() - gatherers
        if questions:
            usual = self.join_group(alone)
        self.step_bytes = max(measure_data() - self.idle, 0)
        verdicts: dict[str, bool | None] = dict.fromkeys(peers.lines, False)
        stacks = list(verdicts)
        if stacks and self.judge_sites(stacks, usual) is not False:
            verdicts = {stack: self.judge_sites([stack], usual) for stack in stacks}
        of_group = [stack for stack in stacks if stack not in gatherers]
        if usual != alone and not any(map(verdicts.get, of_group)):  # the group itself matters
            verdicts |= dict.fromkeys(of_group, True)
        if None not in map(verdicts.get, of_group):
            verdicts |= dict.fromkeys(questions & peers.guards, False)
        if any(verdicts.values()) and self.hash_gradients() != usual:  # the step keeps a state
            return dict.fromkeys(verdicts)
        return verdicts

    def join_group(self, alone: list[int]) -> list[int]:
        """Returns the hashes in a group without shifts. Stays alone if the step fails there."""
        peers = self.peers
        lines = dict(peers.lines)
        peers.has_group = True
        peers.guards.clear()
        with contextlib.suppress(Exception):
            return self.hash_gradients()
        peers.has_group = False
        peers.guards.clear()
        peers.lines = lines
        return alone


def measure_gathering(program: Program, shard: ShardRequest) -> Measured:
    """Measures the first and the last step, since a term of the loss may follow a warm-up."""
    adapter: Adapter = program.functions.owner
    program.begin_call(0, program.seed)
    open_keeper(
        cast("TorchRecipe", program.network),
        {"job": "", "constants": {}, "fork": None},
        None,
        read_state(None),
    )
    peers = Peers(adapter.batches.processes)
    peers.install()
    if strategy := getattr(getattr(adapter, "trainer", None), "strategy", None):  # of Lightning
        strategy.reduce = peers.reduce_value
    verdicts: list[tuple[str, bool | None]] = []
    lines: list[str] = []
    idle = measure_data()
    # A layer that starts with zeros would hide a term of the loss.
    with probe_program(), Trials(program, shard).jitter(1):
        Measurement(program, shard, peers, idle).hash_gradient()  # fills caches
        for step in sorted({0, adapter.steps - 1}):
            judged = Measurement(program, {**shard, "step": step}, peers, idle).judge_step()
            verdicts += judged.items()
            lines += [peers.lines[stack] for stack, matters in judged.items() if matters]
    doubtful = {stack for stack, matters in verdicts if matters is None}
    return {
        "objections": [explain_loss(list(dict.fromkeys(lines)), peers.size)] if lines else [],
        "measured": sorted({stack for stack, _ in verdicts} - doubtful),
    }


def explain_loss(lines: list[str], processes: int) -> Objection:
    return make_objection(
        "gathered-loss",
        "trainer",
        f"trainer gathers from its other processes in {list_some(lines)}, and the gradient depends "
        "on that; a shard gets only its own values, so the job trains a different loss than "
        f"{processes} processes would",
        f"train as one process with {processes} times the batch size, or write a program with "
        "joint_loss",
    )
