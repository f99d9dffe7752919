"""Trains PyTorch's version of a built-in model for a turn of waiting.py, until it is killed.

python -m ongpu.peers pinnerformer [FLAG of scripts/peers/torch_gpu_step.py]...
python -m ongpu.peers ranker JSON
"""

import dataclasses
import importlib
import itertools
import json
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

import ranker
import ranker_peer
import torch
from random_shop import run_ringleader

stamps: Any = importlib.import_module("stamps")


def repeat_step(train_step: Callable[[], object], *_: object) -> None:
    for step in itertools.count():
        stamps.mark_step(step)
        train_step()


def train_pinnerformer() -> None:
    peer: Any = importlib.import_module("torch_gpu_step")
    peer.timing.steps = repeat_step  # in place of its own clock
    peer.main()


def train_ranker() -> None:
    order = json.loads(sys.argv[1])
    binary, data = Path(order["binary"]), Path(order["data"])
    arguments = [*ranker.list_train_arguments(binary, data), *order["settings"], "--steps=1"]
    report = json.loads(run_ringleader(binary, *arguments))
    # A few generated requests show an item twice, which counts once.
    shown = round(report["impressions"] / report["users"])
    sizes = dataclasses.replace(ranker.read_sizes(data, report), shown=shown)
    print(sizes, flush=True)
    torch.set_float32_matmul_precision("high")  # for products outside of autocast
    trainer = ranker_peer.Trainer(sizes, order["is_compiled"], order["device"])
    ranker.check_peer(trainer, report)
    repeat_step(trainer.train_step)


if __name__ == "__main__":
    {"pinnerformer": train_pinnerformer, "ranker": train_ranker}[sys.argv.pop(1)]()
