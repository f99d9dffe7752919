"""The exact dense all-action loss in PyTorch, for torch_gpu_step.py.

materialised: all scores of the pool are in memory; chunked: the scores of a few users at a time,
recomputed in the backward.
"""
import torch
import torch.nn.functional as F
from torch.utils.checkpoint import checkpoint


class Targets:
    """The targets: position m of a user has the positives m .. m+targets-1 of the user's list, and a pool of
    negatives, some of which are masked for the user."""

    def __init__(self, positive, positive_bias, pool, pool_bias, positions, targets):
        self.positive, self.positive_bias, self.pool, self.pool_bias = positive, positive_bias, pool, pool_bias
        step = torch.arange(positions, device=positive.device)
        self.band = step[:, None] + torch.arange(targets, device=positive.device)
        # The mask is added to the scores: -inf where a user has the item among the positives.
        own = torch.zeros(positive.shape[0], max(pool, int(positive.max()) + 1), dtype=torch.bool, device=positive.device)
        own.scatter_(1, positive, True)
        self.mask = torch.zeros(own.shape[0], pool, device=positive.device).masked_fill_(own[:, :pool], -torch.inf)


def partition(users, pool, bias, mask, inverse):
    """Returns the log-sum-exp of each position's scores with the pool."""
    return torch.logsumexp((users @ pool.T).float() * inverse + bias + mask[:, None], -1)


def chunked(users, pool, bias, mask, inverse, size=8):
    parts = [checkpoint(partition, u, pool, bias, m, inverse, use_reentrant=False) for u, m in zip(users.split(size), mask.split(size))]
    return torch.cat(parts)


def loss(users, items, labels, inverse, partition=partition):
    """users: users x positions x width; items: rows that begin with the pool."""
    z = partition(users, items[: labels.pool], labels.pool_bias, labels.mask, inverse)
    own = (users @ items[labels.positive].transpose(1, 2)).float() * inverse + labels.positive_bias[:, None]
    own = own.gather(2, labels.band.expand(users.shape[0], -1, -1))
    return F.softplus(z[..., None] - own).mean((1, 2)).sum()


PARTITIONS = dict(materialised=partition, chunked=chunked)
