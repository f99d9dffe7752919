"""Derives the fields of a job from its trainer."""

from __future__ import annotations

from ..core.errors import Refused
from ..core.functions import Functions
from ..core.messages import Plan
from ..trainers.adapter import Adapter
from ..trainers.lightning.checks import count_devices
from ..trainers.orders import name_order
from ..usercode.world import World
from .opening import choose_adapter


def open_derived(
    functions: Functions, parts: list[object], nproc: int, waive: list[str]
) -> Adapter:
    """Returns an adapter whose plan is that of the trainer. With nproc 0 the trainer decides."""
    processes = nproc or (count_devices(parts[-1]) if isinstance(parts[-1], dict) else 1)
    if processes > 1:  # the hooks that make the loaders must get the same answers as in the job
        World.size = processes
    plan = Plan(
        nproc=processes,
        waive=waive,
        verifies=False,
        # The trainer decides the rest.
        shards=processes,
        batch=0,
        seed=1,
        shuffle="all",
        drop_last=False,
        validate=0,
        stop={"patience": 0},
        best={},
        keep_every=0,
    )
    adapter = choose_adapter(functions, plan, parts)
    functions.owner, batches = adapter, adapter.batches
    adapter.dataset(None)
    plan["shards"] = batches.accumulated * processes
    plan["batch"], plan["drop_last"] = plan["shards"] * batches.size, batches.drops_last
    plan["shuffle"] = "none" if adapter.follows_sampler() else name_order(adapter.loader) or "all"
    functions.steps_per_epoch = batches.steps_per_epoch = batches.count_own_steps()
    if not batches.steps_per_epoch:
        raise Refused(f"trainer has {batches.examples} examples, which fill no step", "trainer")
    described = adapter.describe_job()
    if not (steps := described["steps"]):
        raise Refused("trainer has no end; want max_epochs or max_steps", "trainer")
    functions.steps, best, stop = steps, described["best"], described["stop"]
    period = described["period"] if adapter.has_validation() else None
    if stop and period and (not best or best.items() <= stop.items()):
        plan["stop"] = stop
    plan["seed"], plan["best"] = described.get("seed", 1), best or {}
    plan["validate"] = period or (batches.steps_per_epoch if best else 0)
    plan["keep_every"] = adapter.choose_keep_every(steps) if functions.is_script else 0
    return adapter


def describe_fields(adapter: Adapter, wants_gpu: bool) -> dict[str, object]:
    """Returns a job file without the place and the config of its program."""
    plan, per_epoch, steps = adapter.plan, adapter.batches.steps_per_epoch, adapter.functions.steps
    program = {"nproc": plan["nproc"], "shuffle": plan["shuffle"], "drop_last": plan["drop_last"]}
    what: dict[str, object] = {
        "program": program,
        "optimizer": {"name": "program"},
        "seed": plan["seed"],
    }
    what |= {"steps": steps} if steps % per_epoch else {"epochs": steps // per_epoch}
    what |= {"shards": plan["shards"], "examples_per_shard": adapter.batches.size}
    how: dict[str, object] = {"device": "cuda"} if wants_gpu else {}
    if plan["validate"]:
        what["validate"] = {"every": "epoch" if plan["validate"] == per_epoch else plan["validate"]}
    if plan["stop"]["patience"]:
        what["stop"] = plan["stop"]
    checkpoint: dict[str, object] = {}
    if plan["best"]:
        # One more, since the job also scores its last step, which the trainer may not validate.
        checkpoint |= {"keep_best": adapter.count_best() + 1, "best": plan["best"]}
    if plan["keep_every"]:
        # With an interval, keep_every need not be a multiple of every.
        checkpoint |= {"keep_every": plan["keep_every"], "interval": "1h"}
    if checkpoint:
        how["checkpoint"] = checkpoint
    if adapter.has_validation():
        how["evaluate"] = {"required": True}
    # The code before the call may prepare data for minutes.
    return {"what": what, "how": {**how, "deadlines": {"assemble": "5m", "hang": "1m"}}}
