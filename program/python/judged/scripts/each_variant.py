"""Imports a script once in a process of torchrun, and trains each variant in a fork."""

import importlib
import multiprocessing
import os
import sys
from pathlib import Path

import torch

ports, script, *variants = sys.argv[1:]
main = importlib.import_module(script).main
# The launcher's store would keep the addresses of the first group.
os.environ["TORCHELASTIC_USE_AGENT_STORE"] = "False"


def train(variant: str) -> None:
    Path(variant).mkdir(exist_ok=True)
    main(Path(variant).absolute(), variant)
    assert torch.distributed.get_world_size() == 2
    torch.distributed.barrier()


for port, variant in zip(ports.split(","), variants, strict=True):
    os.environ["MASTER_PORT"] = port
    fork = multiprocessing.get_context("fork").Process(target=train, args=(variant,))
    fork.start()
    fork.join()
    if fork.exitcode:
        sys.exit(f"{variant} has failed")
