"""Two tables with optimizers of their own. Rows repeat within a shard and between shards."""

import torch
from torch import nn


def dataset(config: dict[str, int]) -> torch.Tensor:
    return torch.arange(61 * 6).reshape(61, 6) ** 2 % 53


def model(config: dict[str, int]) -> nn.ModuleDict:
    shops, baskets = nn.Embedding(500, 6, sparse=True), nn.EmbeddingBag(300, 6, sparse=True)
    return nn.ModuleDict({"shops": shops, "baskets": baskets, "top": nn.Linear(12, 1)})


def loss(model: nn.ModuleDict, batch: torch.Tensor) -> torch.Tensor:
    both = torch.cat([model["shops"](batch[:, 0] % 7), model["baskets"](batch[:, 1:] % 19)], 1)
    score, bought = model["top"](both.tanh())[:, 0], (batch[:, 1] % 2).float()
    return nn.functional.binary_cross_entropy_with_logits(score, bought, reduction="sum")


def optimizer(model: nn.ModuleDict, config: dict[str, int]) -> list[torch.optim.Optimizer]:
    return [
        torch.optim.Adagrad(model["shops"].parameters(), lr=0.1),
        torch.optim.SparseAdam(model["baskets"].parameters(), lr=0.03),
        torch.optim.SGD(model["top"].parameters(), lr=0.1, momentum=0.9),
    ]
