"""Trains a program in a plain loop at its best, for several turns of waiting.py.

The loop has fused AdamW and clipping, as Ringleader's job has. Four processes read its batches into
pinned memory, and it never waits for the GPU. The kinds of turns are:

    fastest        PyTorch chooses any operator, and cuDNN times its algorithms
    deterministic  only deterministic operators, as under Ringleader
    copying        the same, and copies the state to pinned memory: the least that a checkpoint costs
"""

import importlib
import itertools
import json
import os
import runpy
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import torch
from torch import Tensor, nn
from torch.utils._pytree import tree_map_only

from ongpu.trainings import CHECKPOINT_EVERY

stamps: Any = importlib.import_module("stamps")  # the program's own copy


def read_batches(data: Any, examples: int, device: str) -> Iterator[Any]:
    sampler = torch.utils.data.RandomSampler(data, replacement=True, num_samples=10**9)
    loader = torch.utils.data.DataLoader(
        data,
        examples,
        sampler=sampler,
        num_workers=4,
        multiprocessing_context="fork",
        pin_memory=device == "cuda",
    )
    batches = iter(loader)
    return (tree_map_only(Tensor, lambda t: t.to(device, non_blocking=True), b) for b in batches)


def copy_state(optimizer: torch.optim.Optimizer, copies: list[Tensor]) -> None:
    state = [t for p, s in optimizer.state.items() for t in (p, s["exp_avg"], s["exp_avg_sq"])]
    if not copies:
        copies += (torch.empty_like(t, device="cpu", pin_memory=t.is_cuda) for t in state)
    for copy, tensor in zip(copies, state, strict=True):
        copy.copy_(tensor.detach(), non_blocking=True)
    if state[0].is_cuda:
        torch.cuda.synchronize()


def main() -> None:
    os.environ["CUBLAS_WORKSPACE_CONFIG"] = ":4096:8"  # as Ringleader sets it
    order = json.loads(sys.argv[1])
    program = runpy.run_path(order["program"])
    batches = read_batches(program["dataset"](order["config"]), order["examples"], order["device"])
    model: nn.Module = program["model"](order["config"]).to(order["device"])
    optimizer = torch.optim.AdamW(model.parameters(), 1e-4, fused=True)
    torch.utils.deterministic.fill_uninitialized_memory = False  # type: ignore[attr-defined]
    copies: list[Tensor] = []
    for folder, shards, kind in order["turns"]:
        torch.use_deterministic_algorithms(kind != "fastest")
        torch.backends.cudnn.benchmark = kind == "fastest"
        stamps.use_folder(folder)
        for step in itertools.count():
            if Path(folder, "done").exists():
                break
            optimizer.zero_grad()
            for _ in range(shards):
                total, count = program["loss"](model, next(batches), step)
                (total / (count * shards)).backward()
            nn.utils.clip_grad_norm_(model.parameters(), 1)
            optimizer.step()
            if kind == "copying" and (step + 1) % CHECKPOINT_EVERY == 0:
                copy_state(optimizer, copies)
            if step == 0 and kind == "fastest" and order["device"] == "cuda":
                torch.cuda.empty_cache()  # of the algorithms that cuDNN has tried


if __name__ == "__main__":
    main()
