"""Many parameters and no arithmetic: a step has only what a fast GPU would leave to the host."""

import torch


class Constant(torch.autograd.Function):
    @staticmethod
    def forward(ctx, slope, *layers):
        ctx.gradients = (None,) + (slope,) * len(layers)
        return slope.new_zeros(())

    @staticmethod
    def backward(ctx, _):
        return ctx.gradients


class Network(torch.nn.Module):
    def __init__(self, millions):
        super().__init__()
        self.register_buffer("slope", torch.linspace(-1e-3, 1e-3, 10**6))
        self.layers = torch.nn.ParameterList(torch.full((10**6,), 0.02) for _ in range(millions))

    def forward(self):
        return Constant.apply(self.slope, *self.layers)


def dataset(config):
    return torch.zeros(100_000)


def model(config):
    return Network(config["millions"])


def loss(model, batch):
    return model(), 1  # like a mean, it does not grow with the batch
