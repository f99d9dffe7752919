"""ResNet-50 (He et al., arXiv 1512.03385) with torchvision's strides, in bfloat16 and with the
channels last, on random images."""

import stamps
import torch
from torch import Tensor, nn
from torch.nn import functional

CLASSES = 1000
BLOCKS = (3, 4, 6, 3)  # of each stage


def convolution(inputs: int, outputs: int, size: int, stride: int = 1) -> nn.Module:
    layer = nn.Conv2d(inputs, outputs, size, stride, size // 2, bias=False)
    return nn.Sequential(layer, nn.BatchNorm2d(outputs))


class Bottleneck(nn.Module):
    def __init__(self, inputs: int, width: int, stride: int) -> None:
        super().__init__()
        self.narrow = convolution(inputs, width, 1)
        self.middle = convolution(width, width, 3, stride)
        self.widen = convolution(width, 4 * width, 1)
        is_first = inputs != 4 * width
        self.shortcut = convolution(inputs, 4 * width, 1, stride) if is_first else nn.Identity()

    def forward(self, x: Tensor) -> Tensor:
        y = self.widen(self.middle(self.narrow(x).relu_()).relu_())
        return y.add_(self.shortcut(x)).relu_()


class Images(torch.utils.data.Dataset):
    """Repeats a few images, so that no epoch ends during a measurement."""

    def __init__(self, side: int) -> None:
        self.images = torch.randint(256, (256, side, side, 3), dtype=torch.uint8)

    def __len__(self) -> int:
        return 1_000_000

    def __getitem__(self, index: int) -> tuple[Tensor, int]:
        return self.images[index % len(self.images)], index % CLASSES


def dataset(config: dict[str, int]) -> Images:
    return Images(config["side"])


def model(config: dict[str, int]) -> nn.Module:
    inputs = config["width"]
    layers = [convolution(3, inputs, 7, 2), nn.ReLU(inplace=True), nn.MaxPool2d(3, 2, 1)]
    for stage, blocks in enumerate(BLOCKS):
        width = config["width"] << stage
        for block in range(blocks):
            layers.append(Bottleneck(inputs, width, 2 if stage and not block else 1))
            inputs = 4 * width
    layers += [nn.AdaptiveAvgPool2d(1), nn.Flatten(), nn.Linear(inputs, CLASSES)]
    return nn.Sequential(*layers).to(memory_format=torch.channels_last)


def loss(model: nn.Module, batch: list[Tensor], step: int) -> tuple[Tensor, int]:
    stamps.mark_step(step)
    images, labels = batch
    with torch.autocast(images.device.type, torch.bfloat16):
        scores = model(images.permute(0, 3, 1, 2) / 255)
        return functional.cross_entropy(scores, labels, reduction="sum"), len(labels)
