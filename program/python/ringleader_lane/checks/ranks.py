"""Starts the processes in which the library trains for debug --compare, as torchrun would."""

from __future__ import annotations

import os
import signal
import socket
import sys
from typing import NoReturn

import torch

from ..core.copies import end_with_parent
from ..core.errors import Refused
from ..core.seeds import seed_imports
from ..core.tensorfile import write_file
from ..core.trainermessages import ReferenceRequest
from ..runtime.program import load_functions
from ..scripts.opening import reach_trainer
from ..torch.tensors import list_tensors, store_tensor
from ..usercode.blame import describe_error
from ..usercode.world import World
from .library_run import LibraryRun, Place

LOOPBACK = "127.0.0.1"


def write_references(request: ReferenceRequest, files: tuple[int, ...]) -> None:
    """Trains twice. The second training begins with other last bits of the weights."""
    # The command has one GPU, and the processes of a group cannot share it.
    ranks, parent = max(request["plan"]["nproc"], 1), os.getpid()
    if ranks > 1 and request["device"] != "cpu":
        print("note: one process stands in for all; --set how.device=cpu starts real ones")
        ranks = 1
    for jitters, file in enumerate(files):
        with socket.create_server((LOOPBACK, 0)) as free:
            port = free.getsockname()[1]
        children = set()
        for rank in range(ranks):
            if not (child := os.fork()):
                end_with_parent(parent)
                join_group(Place(rank, ranks), port)
                train_rank(request, bool(jitters), Place(rank, ranks), file)
            children.add(child)
        await_ranks(children)


def join_group(place: Place, port: int) -> None:
    """Sets the variables of torchrun, from which the library forms its group."""
    if place.ranks > 1:
        World.has_group = True
        os.environ.update(dict.fromkeys(("RANK", "LOCAL_RANK"), str(place.rank)))
        os.environ.update(dict.fromkeys(("WORLD_SIZE", "LOCAL_WORLD_SIZE"), str(place.ranks)))
        os.environ.update(MASTER_ADDR=LOOPBACK, MASTER_PORT=str(port), GLOO_SOCKET_IFNAME="lo")
        os.environ.update(ACCELERATE_USE_CPU="true")


def train_rank(request: ReferenceRequest, jitters: bool, place: Place, file: int) -> NoReturn:
    try:
        with seed_imports(request["seed"]):
            functions = load_functions(request)
            parts = reach_trainer(functions, request)
        tensors = list_tensors(LibraryRun(request, functions, jitters, place).train(parts))[0]
        if place.rank == 0:
            trained = {n: store_tensor(t) for n, t in tensors.items() if t.dtype == torch.float32}
            write_file(file, trained)
        if place.ranks > 1:
            torch.distributed.barrier()
    except BaseException as error:
        print(describe_error(error, request["file"]), file=sys.stderr)
        os._exit(1)
    os._exit(0)


def await_ranks(children: set[int]) -> None:
    while children:
        child, status = os.wait()
        children.discard(child)
        if status:
            for other in children:  # they would wait for it
                os.kill(other, signal.SIGKILL)
            raise Refused("fails in its own trainer, as the lines above say")
