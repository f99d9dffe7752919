"""Two towers with in-batch negatives from all shards and the logQ correction (Yi et al., 2019)."""

import numpy as np
import torch
from torch import nn
from torch.nn import functional as F


def pad(items, window):
    """Returns the newest items, counted from 1. Zeros stand before a short history."""
    return np.pad(items[-window:] + 1, (max(0, window - len(items)), 0))


class Purchases:
    """An example is a purchase, and the items that its user has bought at earlier times."""

    def __init__(self, sequences, window):
        self.users, self.window = list(sequences), window
        later = [np.flatnonzero(s.times > s.times[:1].sum()) for s in self.users]
        self.places = np.concatenate([np.stack([np.full_like(at, u), at], 1) for u, at in enumerate(later)])

    def __len__(self):
        return len(self.places)

    def __getitem__(self, i):
        user, at = self.users[self.places[i, 0]], self.places[i, 1]
        return pad(user.items[: user.times.searchsorted(user.times[at])], self.window), user.items[at] + 1


class Towers(nn.Module):
    def __init__(self, items, window, width):
        super().__init__()
        self.window = window
        self.table = nn.Embedding(items + 1, width, padding_idx=0, sparse=True)
        self.top = nn.Sequential(nn.LayerNorm(width), nn.Linear(width, width), nn.GELU(), nn.Linear(width, width))
        self.log_scale = nn.Parameter(torch.tensor(2.5))
        self.seen = nn.Buffer(torch.zeros(items + 1, dtype=torch.long))
        self.table.weight.data.mul_(0.1)

    def user(self, history):
        mean = F.normalize(self.table(history).sum(1))
        return F.normalize(mean + 0.1 * self.top(mean))

    def item(self, ids):
        return F.normalize(self.table(ids))


def dataset(config, sequences):
    return Purchases(sequences, config["window"])


def model(config):
    return Towers(**config)


def encode(model, batch):  # once for each shard
    history, ids = batch
    return {"user": model.user(history), "item": model.item(ids), "id": ids}


def joint_loss(model, encoded):  # once for the step, with the examples of all shards
    ids, labels = encoded["id"], torch.arange(len(encoded["id"]))
    model.seen.index_add_(0, ids, torch.ones_like(ids))
    log_q = (model.seen[ids] / model.seen.sum()).log()
    logits = model.log_scale.exp() * encoded["user"] @ encoded["item"].T - log_q
    is_copy = (ids[:, None] == ids) & (labels[:, None] != labels)  # of the positive: no negative
    return F.cross_entropy(logits.masked_fill(is_copy, -torch.inf), labels, reduction="sum")


def optimizer(model, config):
    dense = [*model.top.parameters(), model.log_scale]
    return torch.optim.Adagrad(model.table.parameters(), lr=0.05), torch.optim.AdamW(dense, lr=0.002)


def users(model, histories):
    return model.user(torch.tensor(np.stack([pad(h.items, model.window) for h in histories])))


def items(model, index):
    return model.item(index + 1)
