"""ResNet-18 (He et al., arXiv 1512.03385) with its layers for ImageNet, on small random images."""

import torch
from torch import nn

IMAGES, SIDE, CLASSES = 1024, 64, 1000


def convolution(inputs, outputs, size, stride):
    return nn.Sequential(nn.Conv2d(inputs, outputs, size, stride, size // 2, bias=False), nn.BatchNorm2d(outputs))


class Block(nn.Module):
    def __init__(self, inputs, outputs):
        super().__init__()
        stride = outputs // inputs  # a block that doubles the channels halves the image
        self.first = convolution(inputs, outputs, 3, stride)
        self.second = convolution(outputs, outputs, 3, 1)
        self.shortcut = nn.Identity() if stride == 1 else convolution(inputs, outputs, 1, stride)

    def forward(self, x):
        return (self.shortcut(x) + self.second(self.first(x).relu_())).relu_()


def dataset(config):
    return torch.utils.data.TensorDataset(torch.randn(IMAGES, 3, SIDE, SIDE), torch.randint(CLASSES, (IMAGES,)))


def model(config):
    widths = [64, 64, 64, 128, 128, 256, 256, 512, 512]
    stem = convolution(3, 64, 7, 2), nn.ReLU(inplace=True), nn.MaxPool2d(3, 2, 1)
    blocks = map(Block, widths[:-1], widths[1:])
    return nn.Sequential(*stem, *blocks, nn.AdaptiveAvgPool2d(1), nn.Flatten(), nn.Linear(512, CLASSES))


def loss(model, batch):
    images, labels = batch
    return nn.functional.cross_entropy(model(images), labels, reduction="sum")
