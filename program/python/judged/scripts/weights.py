"""Writes the first and the last weights of a script, for judge.py."""

from pathlib import Path

import torch


def flatten(model: torch.nn.Module) -> torch.Tensor:
    return torch.cat([p.detach().float().ravel() for p in model.parameters() if p.requires_grad])


def write_weights(out: Path, first: torch.Tensor, trainer: object, model: torch.nn.Module) -> None:
    is_first = getattr(trainer, "is_world_process_zero", lambda: trainer.is_global_zero)
    if is_first():
        torch.save((first, flatten(model)), out / "weights.pt")
