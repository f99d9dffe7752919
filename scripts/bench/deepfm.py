"""DeepFM (arXiv 1703.04247) on the clicks of KuaiRand-Pure: a program for deepfm.sh."""

import numpy as np
import pyarrow.parquet as pq
import torch
from torch import nn
from torch.nn import functional as F

FIELDS = {"user_id": 27285, "video_id": 7583, "tab": 15, "hour": 24, "length": 32}
OFFSETS = np.cumsum([0, *FIELDS.values()])
WIDTH, PENALTY = 8, 1e-5


def read_log(config, split):
    table = pq.read_table(f"{config['folder']}/split_{split}.parquet", use_threads=False)
    names = ["user_id", "video_id", "tab", "hourmin", "duration_ms", "is_click"]
    user, video, tab, hourmin, duration, click = (table[name].to_numpy() for name in names)
    length = (2 * np.log2(1 + duration / 1000)).astype(int).clip(0, 31)
    rows = np.stack([user, video, tab, hourmin // 100, length], 1) + OFFSETS[:-1]
    return torch.tensor(rows), torch.tensor(click).float()


def dataset(config):
    return torch.utils.data.TensorDataset(*read_log(config, "val"))


class DeepFM(nn.Module):
    def __init__(self):
        super().__init__()
        self.linear, self.table = nn.Embedding(OFFSETS[-1], 1), nn.Embedding(OFFSETS[-1], WIDTH)
        for layer in (self.linear, self.table):
            nn.init.normal_(layer.weight, std=1e-4)
        self.deep = nn.Sequential(nn.Linear(len(FIELDS) * WIDTH, 64), nn.ReLU(), nn.Linear(64, 1))

    def forward(self, rows):
        x = self.table(rows)
        pairs = (x.sum(1).square() - x.square().sum(1)).sum(1) / 2
        return self.linear(rows).sum((1, 2)) + pairs + self.deep(x.flatten(1))[:, 0]


def model(config):
    return DeepFM()


def loss(model, batch):
    rows, clicks = batch
    penalty = model.linear.weight.square().sum() + model.table.weight.square().sum()
    total = F.binary_cross_entropy_with_logits(model(rows), clicks, reduction="sum")
    return total + len(rows) * PENALTY * penalty


def optimizer(model, config):
    return torch.optim.Adagrad(model.parameters(), lr=0.02)


def evaluate(model, config):
    rows, clicks = read_log(config, "test")
    scores = model(rows)
    ranks, clicked = scores.argsort().argsort().double() + 1, clicks.double().sum()
    auc = (ranks[clicks > 0].sum() - clicked * (clicked + 1) / 2) / clicked / (len(rows) - clicked)
    numbers = {"auc": auc, "log_loss": F.binary_cross_entropy_with_logits(scores, clicks)}
    print("RESULT", *(f"{name} {value:.6f}" for name, value in numbers.items()))
    return numbers
