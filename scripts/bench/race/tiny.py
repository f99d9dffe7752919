"""A network of 9,610 parameters, whose steps show the fixed costs."""

import torch
from torch.utils.data import TensorDataset

FEATURES, HIDDEN, CLASSES = 64, 128, 10


def dataset(config):
    points = torch.randn(50_000, FEATURES)
    return TensorDataset(points, (points @ torch.randn(FEATURES, CLASSES)).argmax(1))


def model(config):
    layers = torch.nn.Linear(FEATURES, HIDDEN), torch.nn.ReLU(), torch.nn.Linear(HIDDEN, CLASSES)
    return torch.nn.Sequential(*layers)


def loss(model, batch):
    return torch.nn.functional.cross_entropy(model(batch[0]), batch[1], reduction="sum")
