"""A GAN that learns a cloud of points. The two networks take turns, each with its own optimizer."""

import torch
from torch import nn
from torch.nn import functional as F
from torch.nn.utils.parametrizations import spectral_norm

MEAN, SPREAD = torch.tensor([2.0, -1.0]), torch.tensor([1.0, 0.3])


def dataset(config):
    return MEAN + SPREAD * torch.randn(4096, 2)


def make_network(inputs, outputs, width, wrap=lambda layer: layer):
    sizes = [(inputs, width), (width, width), (width, outputs)]
    first, second, last = (wrap(nn.Linear(*size)) for size in sizes)
    return nn.Sequential(first, nn.LeakyReLU(), second, nn.LeakyReLU(), last)


def model(config):
    # Spectral normalization changes buffers in loss. They are part of the state.
    critic = make_network(2, 1, config["width"], spectral_norm)
    return nn.ModuleDict({"generator": make_network(8, 2, config["width"]), "critic": critic})


def turn(step):
    return "generator" if step % 2 else "critic"


def loss(model, real, step):
    fake = model.generator(torch.randn(len(real), 8))
    if turn(step) == "critic":
        total = (F.softplus(-model.critic(real)) + F.softplus(model.critic(fake.detach()))).sum()
    else:
        total = F.softplus(-model.critic(fake)).sum()
    return {"loss": total, turn(step): total}


def optimizer(model, config):
    return {name: torch.optim.Adam(part.parameters(), config["lr"], (0.5, 0.99)) for name, part in model.items()}


def update(model, optimizer, step):
    optimizer[turn(step)].step()


def evaluate(model, config):
    fake = model.generator(torch.randn(2000, 8)).cpu()
    return {"distance": torch.cat([fake.mean(0) - MEAN, fake.std(0) - SPREAD]).norm()}
