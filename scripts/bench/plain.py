"""Trains a program with PyTorch alone: a plain loop, or DistributedDataParallel over Gloo or NCCL.

    python plain.py FOLDER

FOLDER has program.py, and plain.json with the fields of Setting. The script forks its processes,
unless torchrun has started them.
"""

from __future__ import annotations

import contextlib
import itertools
import json
import os
import pathlib
import runpy
import sys
from collections.abc import Iterator
from typing import Any, NamedTuple

import allocator


class Setting(NamedTuple):
    config: dict[str, Any]
    processes: int
    batches: int  # of a process in a step, whose gradients it accumulates
    examples: int  # of a batch
    keeps_gradients: bool  # zero_grad writes zeros
    device: str  # cpu or cuda


def read_batches(program: dict[str, Any], setting: Setting, rank: int) -> Iterator[Any]:
    import torch
    from torch.utils import data

    examples = program["dataset"](setting.config)
    if "read" in program:  # Parquet's own batches, without a shuffle
        import pyarrow.parquet  # type: ignore[import-untyped,unused-ignore]

        for file, group in itertools.cycle(examples[rank :: setting.processes]):
            parquet = pyarrow.parquet.ParquetFile(file)
            batches = parquet.iter_batches(setting.examples, [group], use_threads=False)
            yield from map(program["collate"], batches)
    # Tensors take a list of indices at once, which is several times as fast as a DataLoader.
    assert isinstance(examples, (torch.Tensor, data.TensorDataset))
    while True:
        order = torch.randperm(len(examples))[rank :: setting.processes]
        yield from (examples[indices] for indices in order.split(setting.examples)[:-1])


def train(folder: pathlib.Path, setting: Setting, rank: int) -> None:
    import torch
    from torch.utils._pytree import tree_map_only

    torch.set_num_threads(1)
    torch.manual_seed(1)
    program = runpy.run_path(str(folder / "program.py"))
    on_gpu = setting.device == "cuda"
    if on_gpu:
        torch.cuda.set_device(rank)
    wrapped = model = program["model"](setting.config).to(setting.device)
    if setting.processes > 1:
        meeting = f"file://{folder}/meeting"
        backend = "nccl" if on_gpu else "gloo"
        torch.distributed.init_process_group(backend, meeting, None, setting.processes, rank)
        wrapped = torch.nn.parallel.DistributedDataParallel(
            model, broadcast_buffers=False, gradient_as_bucket_view=True
        )
    if "optimizer" in program:
        returned = program["optimizer"](model, setting.config)
    else:
        returned = torch.optim.AdamW(model.parameters(), fused=True)
    optimizers = returned if isinstance(returned, list) else [returned]
    parameters, batches = list(model.parameters()), read_batches(program, setting, rank)
    for step in itertools.count():
        for optimizer in optimizers:
            optimizer.zero_grad(set_to_none=not setting.keeps_gradients)
        for left in reversed(range(setting.batches)):
            with wrapped.no_sync() if left and wrapped is not model else contextlib.nullcontext():
                batch = next(batches)
                if on_gpu:
                    batch = tree_map_only(torch.Tensor, torch.Tensor.cuda, batch)
                with torch.device("cuda") if on_gpu else contextlib.nullcontext():
                    answer = program["loss"](wrapped, batch, step)
                total, count = answer if isinstance(answer, tuple) else (answer, setting.examples)
                (total / (count * setting.batches)).backward()
        if "optimizer" not in program:  # as the built-in optimizer does
            torch.nn.utils.clip_grad_norm_(parameters, 1, foreach=True)
        if "update" in program:
            program["update"](model, returned)
        else:
            for optimizer in optimizers:
                optimizer.step()
        total.item()  # as a log of losses does


def main() -> None:
    import torch  # noqa: F401  once for all processes

    folder = pathlib.Path(sys.argv[1])
    setting = Setting(**json.loads((folder / "plain.json").read_text()))
    allocator.keep_freed_memory()
    rank = 0
    if "TORCHELASTIC_RUN_ID" in os.environ:
        rank = int(os.environ["RANK"])
    else:
        while rank + 1 < setting.processes and os.fork() == 0:
            rank += 1
    train(folder, setting, rank)


if __name__ == "__main__":
    main()
