"""A model of several buckets, with running statistics, a memory format and rare large gradients."""

import os

import torch
from torch import nn


class Network(nn.Module):
    def __init__(self, width):
        super().__init__()
        self.table = nn.Embedding(100, 27)
        convolution = nn.Conv2d(3, 5, 2).to(memory_format=torch.channels_last)
        self.first = nn.Sequential(convolution, nn.BatchNorm2d(5), nn.Flatten())
        wide = [nn.Linear(width, width) for _ in range(8)]
        self.rest = nn.Sequential(nn.Linear(20, width), *wide, nn.Linear(width, 1))

    def forward(self, ids):
        return self.rest(self.first(self.table(ids).view(-1, 3, 3, 3)))


def dataset(config):
    return torch.arange(100)


def model(config):
    network = Network(config["width"])
    network.plan, network.label = config.get("plan"), config.get("label")
    return network


def loss(model, batch, step):
    torch.cuda.nvtx.mark(model.label if model.label and step == 4 else "off")
    if model.plan:
        plant_fault(model.plan, step)
    size = 300 if step == 3 and not model.label else 1  # outgrows the exponents
    return size * (model(batch) - batch[:, None].sin()).square().sum()


def optimizer(model, config):
    return torch.optim.AdamW(model.parameters(), lr=1e-3)


def plant_fault(plan, step):
    """Takes a file named STEP-FAULT from the folder, and makes that fault happen once."""
    import strictdevice

    from ringleader_lane.torch import gradient, mean, optimizer, uploads

    def flip(t):
        t.view(torch.int32)[-2:-1].bitwise_xor_(-(1 << 31))

    def lack_memory(*_):
        raise torch.OutOfMemoryError("CUDA out of memory")

    vectors = optimizer.Vectors
    faults = {
        "sum": (uploads.Uploads, "finish", lambda self: flip(self.words)),
        "download": (gradient.TorchKernel, "send", spoil),
        "mean": (mean, "average_with_kernel", lambda *arguments: flip(arguments[-1][:50])),
        "memory": (gradient, "take_mean", lack_memory),
        "moment": (gradient.TorchGradient, "hand_over", lambda _: flip(find(vectors).vectors[1])),
        "update": (vectors, "update", lambda self, *_: flip(self.parameters)),
        "save": (vectors, "save", lambda _, on_host: flip(on_host[2])),
        "failure": (vectors, "launch_update", lambda *_: strictdevice.fail("ECC error")),
        "death": (vectors, "launch_update", lambda *_: os.abort()),
    }
    for name, fault in faults.items():
        try:
            os.remove(f"{plan}/{step}-{name}")
        except FileNotFoundError:
            continue
        follow_once(*fault)


def follow_once(owner, name, act):
    plain = getattr(owner, name)

    def faulty(*arguments):
        setattr(owner, name, plain)
        result = plain(*arguments)
        act(*arguments)
        return result

    setattr(owner, name, faulty)


def spoil(kernel, runs, to):
    kernel.stream.synchronize()
    to[runs[0].start * 256] ^= 4


def find(kind):
    import gc

    return next(thing for thing in gc.get_objects() if type(thing) is kind)
