"""Classifies handwritten digits with a residual network that has batch normalization."""

import torch
from sklearn.datasets import load_digits
from torch import nn
from torch.utils.data import TensorDataset


def load():
    digits = load_digits()
    images = torch.tensor(digits.images / 16, dtype=torch.float32)
    return images[:, None], torch.tensor(digits.target)


def convolution(inputs, outputs):
    return nn.Sequential(nn.Conv2d(inputs, outputs, 3, padding=1, bias=False), nn.BatchNorm2d(outputs))


class Block(nn.Module):
    def __init__(self, width):
        super().__init__()
        self.first, self.second = convolution(width, width), convolution(width, width)

    def forward(self, x):
        return (x + self.second(self.first(x).relu())).relu()


def dataset(config):
    x, y = load()
    return TensorDataset(x[300:], y[300:])


def model(config):
    width = config["width"]
    body = [convolution(1, width), nn.ReLU(), Block(width), Block(width)]
    return nn.Sequential(*body, nn.AvgPool2d(8), nn.Flatten(), nn.Linear(width, 10))


def loss(model, batch):
    x, y = batch
    return nn.functional.cross_entropy(model(x), y, reduction="sum")


def evaluate(model, config):
    x, y = load()
    return {"accuracy": (model(x[:300]).argmax(1) == y[:300]).float().mean()}
