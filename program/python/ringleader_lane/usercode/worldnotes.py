"""Words the notes about code that has asked for other processes, and has not got their answer."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator

from ..core.corrections import REAL_PROCESSES, needs_correction
from ..core.errors import list_some
from ..core.functions import Functions
from ..core.messages import SiteNote
from .world import VARIABLE_READS, World


def explain_site(file: str, processes: int) -> str:
    return (
        f"trainer asks torch.distributed in {file}, and finds one process, not {processes}; a loss "
        "that gathers negatives sees only its own batch; for that, want a program with joint_loss"
    )


def explain_read(what: str, processes: int) -> str:
    note = (
        f"trainer reads {what}, which is that of one process, and not of {processes}; want "
        "TrainingArguments.world_size, or Lightning's trainer.world_size"
    )
    if what not in VARIABLE_READS:
        return note
    return (
        f"{note}. A step has {World.examples} examples, which is {processes} times torchrun's "
        "batch if the script divides its batch size or its accumulation by that variable; to get "
        f"torchrun's batch, divide by one of those attributes, or by {processes}"
    )


def explain_batch(processes: int) -> str:
    """Returns the note about the batch of a job that is only derived, or ""."""
    reads = World.asked & VARIABLE_READS
    return explain_read(max(reads), processes) if reads and processes > 1 else ""


def take_setup_notes(processes: int) -> list[str]:
    """Is take_notes at the end of the loading. The preflight can measure only a step's sites."""
    if World.size > 1:
        needs_correction(REAL_PROCESSES)  # a hook may be the first to ask, in any step
    # While PEFT builds its layers, it asks only to share them for tensor parallelism.
    World.sites = {s: file for s, file in World.sites.items() if not file.startswith("peft/")}
    notes = take_notes(processes)
    World.sites = {}
    return notes


def take_sites(processes: int) -> list[SiteNote]:
    """Hands the sites so far to the preflight, so that take_notes leaves them out."""
    sites: list[SiteNote] = []
    for stack, file in World.sites.items() if processes > 1 else ():
        note = explain_site(file, processes) if file else ""
        sites.append({"stack": stack, "note": "" if note in World.told else note})
    World.settled.update(World.sites)
    return sites


def take_notes(processes: int) -> list[str]:
    """Returns those that this process has not told yet."""
    notes = [explain_read(what, processes) for what in sorted(World.asked)]
    files = {file for stack, file in World.sites.items() if file and stack not in World.settled}
    notes += [explain_site(file, processes) for file in sorted(files)]
    if ranks := sorted(World.ranks - World.told):
        World.told.update(ranks)
        notes.append(
            f"trainer reads its rank in {list_some(ranks)}, and that is 0 for all {processes} "
            "processes; a seed, a loss or a choice of data that depends on it differs from "
            "torchrun's, unlike a DistributedSampler"
        )
    new = [text for text in World.notes + notes * (processes > 1) if text not in World.told]
    World.told.update(new)
    return new


@contextlib.contextmanager
def tell_questions(functions: Functions) -> Iterator[None]:
    """Surrounds shards. The preflight misses a question that first comes after a warm-up."""
    yield
    if World.asked or World.ranks or World.sites or World.notes:
        for text in take_notes(World.size):
            functions.tell_note(text)
