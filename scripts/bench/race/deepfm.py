"""DeepFM (Guo et al., arXiv 1703.04247) over dense tables of a million rows, with a penalty on them."""

import torch
from torch import nn

ROWS, FIELDS, WIDTH, PENALTY = 1_000_000, 10, 16, 1e-5


class DeepFM(nn.Module):
    def __init__(self):
        super().__init__()
        self.vectors, self.weights = nn.Embedding(ROWS, WIDTH), nn.Embedding(ROWS, 1)
        for table in self.vectors, self.weights:
            nn.init.normal_(table.weight, std=0.01)
        self.deep = nn.Sequential(nn.Linear(FIELDS * WIDTH, 256), nn.ReLU(), nn.Linear(256, 128), nn.ReLU(), nn.Linear(128, 1))

    def forward(self, ids):
        vectors = self.vectors(ids)
        pairs = (vectors.sum(1).square() - vectors.square().sum(1)).sum(1) / 2
        return self.weights(ids).sum((1, 2)) + pairs + self.deep(vectors.flatten(1))[:, 0]


def dataset(config):  # a few ids are frequent
    ids = (ROWS ** torch.rand(400_000, FIELDS)).long() - 1
    return torch.utils.data.TensorDataset(ids, (ids[:, :2].sum(1) % 3 == 0).float())


def model(config):
    return DeepFM()


def loss(model, batch):
    return nn.functional.binary_cross_entropy_with_logits(model(batch[0]), batch[1], reduction="sum")


def optimizer(model, config):
    return torch.optim.Adam(model.parameters(), fused=True)


def update(model, optimizer):
    for table in model.vectors, model.weights:
        table.weight.grad.add_(table.weight.detach(), alpha=2 * PENALTY)
    optimizer.step()
