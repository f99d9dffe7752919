"""A contrastive loss over all shards, which has a parameter and a queue of keys of its own."""

import torch
from torch import nn


class Net(nn.Module):
    def __init__(self) -> None:
        super().__init__()
        self.query = nn.Sequential(nn.Linear(3, 5), nn.Dropout(0.25))
        self.key = nn.Embedding(40, 5, sparse=True)
        self.sharpness = nn.Parameter(torch.tensor(0.5))
        self.queue = nn.Buffer(torch.zeros(8, 5))


def dataset(config: dict[str, int]) -> torch.utils.data.TensorDataset:
    points = (torch.arange(67 * 3.0) % 13).reshape(67, 3) / 8
    return torch.utils.data.TensorDataset(points, torch.arange(67) * 3 % 29)


def model(config: dict[str, int]) -> Net:
    return Net()


def encode(model: Net, batch: list[torch.Tensor]) -> tuple[torch.Tensor, torch.Tensor]:
    return model.query(batch[0]), model.key(batch[1])


def joint_loss(model: Net, encoded: tuple[torch.Tensor, torch.Tensor]) -> torch.Tensor:
    queries, keys = encoded
    candidates = torch.cat([keys, model.queue])
    model.queue.copy_(candidates[:8].detach())
    scores = queries @ candidates.T * model.sharpness
    return nn.functional.cross_entropy(scores, torch.arange(len(keys)), reduction="sum")


def optimizer(model: Net, config: dict[str, int]) -> torch.optim.Optimizer:
    return torch.optim.Adagrad(model.parameters(), lr=0.1)
