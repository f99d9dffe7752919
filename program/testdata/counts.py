"""Models whose steps are counted on the strict device. Small inputs need as many operators."""

import torch
from torch import nn
from torch.nn import functional

MARKS = {}  # by step


def convolve(before, after, size, stride=1):
    layer = nn.Conv2d(before, after, size, stride, size // 2, bias=False)
    return nn.Sequential(layer, nn.BatchNorm2d(after))


class Bottleneck(nn.Module):
    """A block of ResNet-50 (He et al., "Deep Residual Learning for Image Recognition")."""

    def __init__(self, before, width, stride):
        super().__init__()
        self.narrow, self.middle = convolve(before, width, 1), convolve(width, width, 3, stride)
        self.wide = convolve(width, 4 * width, 1)
        self.skip = nn.Identity() if before == 4 * width else convolve(before, 4 * width, 1, stride)

    def forward(self, x):
        return (self.wide(self.middle(self.narrow(x).relu()).relu()) + self.skip(x)).relu()


def make_resnet50():
    layers, before = [convolve(3, 64, 7, 2), nn.ReLU(), nn.MaxPool2d(3, 2, 1)], 64
    for width, blocks in (64, 3), (128, 4), (256, 6), (512, 3):
        for i in range(blocks):
            layers.append(Bottleneck(before, width, 2 if i == 0 and width > 64 else 1))
            before = 4 * width
    return nn.Sequential(*layers, nn.AvgPool2d(1), nn.Flatten(), nn.Linear(before, 1000))


def make_gpt():
    blocks = (nn.TransformerEncoderLayer(384, 6, 1536, 0, batch_first=True) for _ in range(6))
    return nn.Sequential(nn.Embedding(256, 384), *blocks, nn.Linear(384, 256))


class Tables(nn.Module):
    def __init__(self):
        super().__init__()
        self.tables = nn.ModuleList(nn.Embedding(1000, 8, sparse=True) for _ in range(26))
        self.top = nn.Linear(26 * 8, 2)

    def forward(self, ids):
        return self.top(torch.cat([table(ids[:, i]) for i, table in enumerate(self.tables)], 1))


def dataset(config):
    return torch.randint(256, (16, 26)) if config["model"] in ("gpt", "tables") else torch.randn(16, 3, 8, 8)


def model(config):
    MARKS[2] = f"run {config['run']}"
    if config["model"] == "layers":
        return nn.Sequential(*(convolve(3, 3, 1) for _ in range(60)), nn.Flatten())
    return {"resnet50": make_resnet50, "gpt": make_gpt, "tables": Tables}[config["model"]]()


def loss(model, batch, step):
    torch.cuda.nvtx.mark(MARKS.get(step, "off"))
    scores = model(batch).flatten(0, -2)
    return functional.cross_entropy(scores, scores.new_zeros(len(scores), dtype=torch.long)), 1


def optimizer(model, config):
    return torch.optim.SGD(model.parameters(), lr=1e-6)
