"""A small GPT with the recipe of speedruns: Muon for the matrices of its blocks, AdamW for the rest,
and a learning rate that warms up, stays and decays."""

import chars
import torch
from torch.nn import functional as F

dataset, model = chars.dataset, chars.model


def loss(model, batch):
    x, y = batch
    scores = model(x)
    return {
        "loss": F.cross_entropy(scores.flatten(0, 1), y.flatten(), reduction="sum"),
        "count": y.numel(),
        "accuracy": (scores.argmax(-1) == y).sum(),
    }


def optimizer(model, config, steps):
    matrices = {name: p for name, p in model.named_parameters() if name.startswith("blocks.") and p.ndim == 2}
    others = [p for name, p in model.named_parameters() if name not in matrices]
    optimizers = [torch.optim.Muon(matrices.values(), lr=config["muon_lr"]), torch.optim.AdamW(others, lr=config["lr"])]

    def factor(step):
        return min((step + 1) / (0.1 * steps), 1, (steps - step) / (0.3 * steps))

    return optimizers + [torch.optim.lr_scheduler.LambdaLR(each, factor) for each in optimizers]


def update(model, optimizer):
    torch.nn.utils.clip_grad_norm_(model.parameters(), 1.0)
    for each in optimizer:
        each.step()
