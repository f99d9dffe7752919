"""A model of timm with its usual recipe: mixup, a cosine schedule, and an average of the weights.

It needs timm and scikit-learn.
"""

import timm
import torch
from sklearn.datasets import load_digits
from timm.data import Mixup
from timm.optim import create_optimizer_v2
from timm.scheduler import CosineLRScheduler
from timm.utils import ModelEmaV3
from torch import nn
from torch.nn import functional as F
from torch.utils.data import TensorDataset, random_split

mixup = Mixup(mixup_alpha=0.2, label_smoothing=0.1, num_classes=10)  # needs batches of an even size


def split():
    digits = load_digits()
    images = torch.tensor(digits.images[:, None] / 16, dtype=torch.float32)
    return random_split(TensorDataset(F.interpolate(images, size=32), torch.tensor(digits.target)), [0.8, 0.2])


def dataset(config):
    return split()[0]


def model(config):
    net = timm.create_model(config["model"], in_chans=1, num_classes=10)
    return nn.ModuleDict({"net": net, "average": ModelEmaV3(net, decay=0.9).requires_grad_(False)})


def loss(model, batch):
    x, y = mixup(*batch)
    return F.cross_entropy(model.net(x), y, reduction="sum")


def optimizer(model, config, steps):
    chosen = create_optimizer_v2(model.net, config["optimizer"], lr=config["lr"], weight_decay=0.05)
    return chosen, CosineLRScheduler(chosen, steps, warmup_t=steps // 10, t_in_epochs=False)


def update(model, optimizer, step):
    chosen, schedule = optimizer
    chosen.step()
    schedule.step_update(step + 1)
    model.average.update(model.net)


def evaluate(model, config):
    x, y = split()[1][:]
    return {f"accuracy of {name}": (model[name](x).argmax(1) == y).float().mean() for name in ("average", "net")}
