"""Finds hooks that see other values in a job than in the trainer's own loop."""

from __future__ import annotations

import json

import torch

from ..core.errors import list_some
from ..core.fingerprint import checksum
from ..core.messages import ShardRequest
from ..core.patching import replace_attributes
from ..core.probing import probe_program
from ..runtime.program import Program
from ..torch.trial import lend_model
from ..trainers.adapter import Adapter
from ..trainers.attributes.audit import Audit
from ..trainers.attributes.owners import HOOKS, LAYER
from ..trainers.attributes.placeholders import Placeholder, Unavailable
from ..trainers.attributes.tracker import AttributeKey
from ..trainers.attributes.values import holds_model
from ..trainers.attributes.writes import apply_write
from ..trainers.hooks.merger import explain_stale
from ..trainers.hooks.records import read_writes
from ..trainers.orders import EpochData
from ..usercode.world import take_notes
from .onebatch import list_differing
from .trial import Trials

# Powers of 2 change no rounding. The trainer's own scale lies between them, or a limit that only a
# later step reaches does.
LOW_SCALE, HIGH_SCALE = 2.0**-17, 2.0**10


def probe_scaling(program: Program, shard: ShardRequest) -> list[str]:
    """Names a backward pass that is not linear: a job's is of the loss's sum, and not of its mean."""
    trials, unsupported = Trials(program, shard, sketches=True), program.functions.owner.unsupported
    adapter: Adapter = program.functions.owner
    tensors: list[str] = []
    said = len(unsupported.notes)
    with probe_program():
        trials.scale = LOW_SCALE
        low = trials.compute([shard["indices"]])
        trials.scale = HIGH_SCALE
        tensors = list_differing(low, trials.compute([shard["indices"]]), HIGH_SCALE / LOW_SCALE)
        if low.is_coarse and program.functions.is_script:
            unsupported.notes.append(
                "trainer computes in 16 bits; the job's backward pass is of the loss's sum, not of "
                "its mean, so its gradients may be rounded in another way than in the library"
            )
    want = "want that in a hook before the optimizer's step"
    if any(p.dtype == torch.float16 for p in adapter.network.parameters()):
        want = "weights in float16 do so by their small range; want dtype=torch.bfloat16"
    if tensors:
        unsupported.add_difference(
            "register_hook",
            f"the backward pass clips, normalizes or shifts the gradient of {list_some(tensors)}; "
            f"{want}",
            "the backward pass sees the gradient of the sum over a shard, and not of the mean",
        )
    unsupported.refuse()
    return list(unsupported.notes[said:])


def compute_loss(program: Program, shard: ShardRequest) -> float:
    with lend_model(program.functions.owner.network):
        return float(program.compute_loss(shard).total)


def probe_counting(program: Program, shard: ShardRequest) -> list[str]:
    """Names a loss of which only a part is divided by the tokens of the step."""
    adapter: Adapter = program.functions.owner
    if adapter.plan["shards"] == 1 or adapter.batches.is_cut():
        return []
    with probe_program():
        usual = compute_loss(program, shard)
        with replace_attributes(adapter, count_factor=2):
            halved = compute_loss(program, shard)
        if halved != usual and abs(2 * halved - usual) > 1e-6 * abs(usual):
            return [
                "trainer has a loss with a term that is not divided by num_items_in_batch, such as "
                "an auxiliary loss; train() weighs that term of all batches of a step alike, and "
                "the job weighs it by their tokens"
            ]
    return []


def probe_drawing(program: Program, shard: ShardRequest) -> list[str]:
    """Names the random numbers by which a script's result differs from that under torchrun."""
    adapter: Adapter = program.functions.owner
    if not program.functions.is_script or adapter.batches.processes == 1:
        return []
    places = ["the order of the examples"] * (adapter.plan["shuffle"] != "none")
    places += ["the hooks of the start"] * getattr(adapter, "draws_at_start", False)
    with probe_program():
        if isinstance(adapter.data, EpochData) and adapter.data.sampler is not None:
            order = adapter.data.draw_order(0)
            with replace_attributes(program.functions, job_seed=program.seed ^ 1):
                places += ["the sampler"] * (
                    checksum(adapter.data.draw_order(0)) != checksum(order)
                )
        other: ShardRequest = {**shard, "seed": shard["seed"] ^ 4}
        places += ["a training step"] * (
            compute_loss(program, shard) != compute_loss(program, other)
        )
    text = "the job has its own, so its result differs from torchrun's as with another seed"
    return [f"trainer has random numbers in {' and in '.join(places)}; {text}"] * bool(places)


def probe_carrying(program: Program, shard: ShardRequest) -> list[str]:
    """Names what a training step hands to the next one. It leaves those writes in this process."""
    adapter: Adapter = program.functions.owner
    hooks = adapter.hooks
    if adapter.plan["shards"] == 1 or not hooks.state.is_full:
        return []
    with probe_program():
        first = compute_loss(program, shard)
        writes = read_writes(hooks.state.make_codec().decode(hooks.recorder.last_report))
        for write in (
            write for write in writes if write.kind == "extend"
        ):  # the update names others
            apply_write(hooks.tracker, write)
            if abs(compute_loss(program, shard) - first) > 0:
                return [explain_stale(write.key)]
    return []


def probe_trainer(program: Program, shard: ShardRequest) -> list[str]:
    """Returns notes. It makes an update, so discard the process afterwards."""
    probes = probe_drawing, probe_scaling, probe_counting, probe_carrying, probe_hooks
    notes = [note for probe in probes for note in probe(program, shard)]
    adapter: Adapter = program.functions.owner
    return notes + take_notes(adapter.batches.processes) + note_processes(adapter)


def note_processes(adapter: Adapter) -> list[str]:
    """Names where the trainer's own processes would share their work in another way."""
    batches, notes = adapter.batches, []
    if batches.processes == 1:
        return []
    rest = batches.examples % (batches.size * batches.processes)
    if rest and not batches.drops_last and not getattr(adapter.data, "spread", None):
        notes.append(
            f"trainer has {rest} examples left at the end of an epoch; its processes may repeat "
            "others to fill their batches, and the job does not; drop_last gives equal batches"
        )
    if any(getattr(layer, "track_running_stats", False) for layer in adapter.network.modules()):
        notes.append(
            "trainer has running statistics; DDP keeps those of its first process, and the job "
            "their mean over all processes"
        )
    return notes


def probe_hooks(program: Program, shard: ShardRequest) -> list[str]:
    """Names a hook that reads what stays in the shard."""
    adapter: Adapter = program.functions.owner
    hooks, tracker, step = adapter.hooks, adapter.hooks.tracker, adapter.batches.steps_per_epoch - 1
    if not adapter.mends.may_differ:
        return []
    with probe_program():
        tracker.kept |= tracker.pending  # of probe_carrying
        audit = Audit(tracker)
        answer = program.add_gradient({**shard, "step": step}, program.load_batch(shard))
        changed = (*tracker.scan(HOOKS, LAYER), *audit.take_changes())
        owners = tracker.list_owners(HOOKS, LAYER)
        left = [key for key in changed if key.owner in owners and not owners[key.owner].is_metric]
        if not left:
            return []
        hooks.merger.reports = [json.loads(answer["extra"]).get("trainer")]
        hooks.state.hidden = {key: tracker.read_value(key) for key in left}
        for key in left:
            tracker.write_value(key, hide_value(key))
        try:
            with program.network.move_strays(trains=True):  # type: ignore[union-attr]
                program.functions.call("update", adapter.network, adapter.parts)
        except Unavailable as error:
            return [str(error)]
    return []


def holds_wrapper(adapter: Adapter) -> bool:
    """Version 0.7 fails at a loader of Accelerate, and takes a loss around the model for state."""
    tracker = adapter.hooks.tracker
    return any(
        holds_model(x, tracker.known) or type(x).__module__ == "accelerate.data_loader"
        for owner in tracker.owners.values()
        for _, x in owner.list_held()
    )


def hide_value(key: AttributeKey) -> Placeholder:
    return Placeholder(
        f"{key.describe()}, which the training sets in each shard, and which stays there; want "
        "training_step to log or return it, or a buffer"
    )
