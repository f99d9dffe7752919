"""A program with its own optimizer, whose evaluate compares it with an ordinary loop."""

import copy
import inspect

import torch
from torch import nn

X = torch.linspace(-2, 2, 48).sin().reshape(12, 4)


def dataset(config):
    return X


def model(config):
    torch.manual_seed(0)
    return nn.Sequential(nn.Linear(4, 6), nn.Tanh(), nn.Linear(6, 1))


def loss(model, batch):
    return (model(batch) - batch[:, :1].square()).square().sum()


def optimizer(model, config, steps):
    adam = torch.optim.AdamW(model.parameters(), lr=0.05)
    return adam, torch.optim.lr_scheduler.OneCycleLR(adam, 0.05, total_steps=steps + 1)


def call(function, *arguments, **offered):
    wanted = inspect.signature(function).parameters
    return function(*arguments, **{name: offered[name] for name in offered if name in wanted})


def evaluate(trained, config, step, steps):
    with torch.enable_grad():
        plain = model(config)
        parts = call(optimizer, plain, config, steps=steps)
        for i in range(step):
            plain.zero_grad()
            total = call(globals().get("loss") or whole_loss, plain, X, step=i)
            ((total["loss"] if isinstance(total, dict) else total) / len(X)).backward()
            if "update" in globals():
                call(globals()["update"], plain, parts, step=i, steps=steps)
            else:
                for part in parts:
                    part.step()
    first, got = model(config).state_dict(), trained.state_dict()
    tensors = {name: t.double() for name, t in plain.state_dict().items() if torch.is_tensor(t)}
    return {
        "distance": max((got[name] - t).abs().max() for name, t in tensors.items()),
        "moved": max((first[name] - t).abs().max() for name, t in tensors.items()),
    }


