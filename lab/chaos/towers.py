"""The PyTorch program of `ringleader chaos`: two towers with a table and a joint loss."""

import torch
from torch import nn


class Towers(nn.Module):
    def __init__(self):
        super().__init__()
        self.user = nn.Sequential(nn.Linear(8, 16), nn.Dropout(0.1), nn.Tanh(), nn.Linear(16, 8))
        self.item = nn.Embedding(160_000, 8, sparse=True)  # two slices; only 100 rows are used
        self.register_buffer("seen", torch.zeros(100))


def dataset(config):
    return torch.utils.data.TensorDataset(torch.randn(240, 8), torch.randint(100, (240,)))


def model(config):
    return Towers()


def encode(model, batch):
    return batch[1], model.user(batch[0]), model.item(batch[1])


def joint_loss(model, encoded):
    ids, users, items = encoded
    model.seen.index_add_(0, ids, torch.ones(len(ids)))
    logits = users @ items.T - model.seen[ids].log()
    return nn.functional.cross_entropy(logits, torch.arange(len(ids)), reduction="sum")


def optimizer(model, config):
    table = torch.optim.SGD(model.item.parameters(), lr=0.5, momentum=0.5)
    return table, torch.optim.Adam(model.user.parameters(), lr=0.01)
