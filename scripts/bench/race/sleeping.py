"""A network of 8.4 million parameters whose layers sleep, as a host does while its GPU computes.

As a script, it is one process of DistributedDataParallel: sleeping.py CONFIG RANK SIZE STEPS
"""

import json
import os
import sys
import time

import torch
from torch import nn

LAYERS, WIDTH, BATCH = 8, 1024, 8  # BATCH is that of one worker


class Sleep(torch.autograd.Function):
    @staticmethod
    def forward(ctx, x, seconds):
        ctx.seconds = seconds
        time.sleep(seconds / 2)
        return x.clone()

    @staticmethod
    def backward(ctx, gradient):
        time.sleep(ctx.seconds)
        return gradient, None


class Network(nn.Module):
    def __init__(self, config):
        super().__init__()
        self.config = config
        self.first = nn.Linear(16, WIDTH)
        self.layers = nn.ModuleList(nn.Linear(WIDTH, WIDTH) for _ in range(LAYERS))

    def forward(self, x, step):
        with open(f"{self.config['times']}/{os.getpid()}", "a") as times:
            print(step, time.monotonic(), file=times)
        # The checks before the first steps need not sleep.
        seconds = self.config["backward"] / LAYERS * len(x) / BATCH if step > 1 else 0
        hidden = self.first(x)
        for layer in self.layers:
            hidden = hidden + Sleep.apply(layer(hidden).tanh(), seconds)
        return (hidden[:, :16] - x).square().sum()


def dataset(config):
    return torch.arange(16.0 * 4096).sin().reshape(-1, 16)


def model(config):
    return Network(config)


def loss(model, batch, step):
    return model(batch, step)


if __name__ == "__main__":
    config, rank, size, steps = map(json.loads, sys.argv[1:])
    torch.set_num_threads(1)
    torch.distributed.init_process_group("gloo", f"file://{config['times']}.meeting", rank=rank, world_size=size)
    # The default bucket of 25 MiB would be most of this model, and leave little to overlap.
    network = nn.parallel.DistributedDataParallel(model(config), bucket_cap_mb=4, gradient_as_bucket_view=True)
    optimizer = torch.optim.AdamW(network.parameters(), 1e-5, fused=True)
    for step, batch in enumerate(dataset(config).split(BATCH)[rank::size][:steps]):
        optimizer.zero_grad()
        *earlier, last = batch.chunk(config.get("micro_batches", 1))
        with network.no_sync():
            for micro_batch in earlier:
                loss(network, micro_batch, step).backward()
        loss(network, last, step).backward()
        nn.utils.clip_grad_norm_(network.parameters(), 1, foreach=True)
        optimizer.step()
    torch.distributed.destroy_process_group()
