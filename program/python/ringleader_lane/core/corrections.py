"""The corrections that change how some programs are loaded. See what.program.corrections."""

from __future__ import annotations

from typing import ClassVar

ANNOTATIONS = "annotations"  # those of the main file are evaluated, as python3 does
SETUP_SEED = "setup_seed"  # Lightning's seed is applied again before setup, as DDP does
WORLD_SIZE = "world_size"  # WORLD_SIZE and Accelerate's state have the trainer's processes
NAMESAKES = "namesakes"  # a callback is called although it is named like one of its library
VALIDATION_STEPS = "validation_steps"  # the job follows validations that have no period
SCORED_WEIGHTS = "scored_weights"  # a script saves the weights that a validation has scored
OWN_GENERATORS = "own_generators"  # a data set's own generators are seeded for each shard
REAL_PROCESSES = "real_processes"  # nothing stands in for other processes without an objection
GPU_DEFAULT = "gpu_default"  # in loss, the GPU is PyTorch's default without a mode
CPU_TENSORS = (
    "cpu_tensors"  # loss uses tensors of the CPU, so it begins with the mode that moves them
)


class Corrections:
    """A run keeps the corrections with which it began, so each one can be absent."""

    applied: ClassVar[set[str]] = set()
    # Those on which the result may depend, whether they are applied or not.
    relevant: ClassVar[set[str]] = set()


def begin_corrections(names: str) -> None:
    """Precedes the program's code. Spaces separate the names."""
    Corrections.applied = set(names.split())
    Corrections.relevant = set()


def needs_correction(name: str) -> bool:
    """Records that the result may depend on a correction, and tells whether to apply it."""
    Corrections.relevant.add(name)
    return name in Corrections.applied
