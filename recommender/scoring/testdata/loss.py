"""Reads a network and a group of examples as JSON, and prints PyTorch's loss and gradient."""

import json
import sys

import torch

torch.set_default_dtype(torch.float64)
case = json.load(sys.stdin)
params = torch.tensor(case["network"]["params"], requires_grad=True)
shapes = [(4, 12), (16, 12), (4, 17), (16, 12), (12, 17), (32, 35), (1, 33)]
slots = max(case["network"]["types"]["slots"]) + 1
shapes += [(4, 2 * slots + 1), (slots, 6)]
parts = params.split([rows * columns for rows, columns in shapes])


def read(name: str, first: int, end: int) -> torch.Tensor:
    low, high, mean = (
        torch.tensor(case["network"][key][first:end]) for key in ("lows", "highs", "means")
    )
    return (torch.tensor(case[name]).view(-1, end - first).clamp(low, high) - mean) / 2


def linear(layer: int, x: torch.Tensor) -> torch.Tensor:
    weights = parts[layer].view(shapes[layer])
    return torch.nn.functional.linear(x, weights[:, :-1], weights[:, -1])


def perceptron(layer: int, x: torch.Tensor) -> torch.Tensor:
    x = linear(layer, x)
    return linear(layer + 1, x * (1 + x / (1 + x * x).sqrt()) / 2)


own, items, users = read("own", 0, 12), read("items", 12, 23), read("users", 23, 34)
by_slot = linear(7, torch.tensor(case["item_slots"]).view(len(items), -1) / 2)
has_core = torch.tensor(case["has_core"])
marks = torch.tensor(case["marks"])
effects = (parts[8].view(slots, 6)[marks[:, 1].long()] * marks[:, 2:]).sum(1)
marked = torch.zeros(len(own)).index_add(0, marks[:, 0].long(), effects)
loss = torch.zeros(())
for user, rows in zip(users, map(torch.tensor, case["candidates"]), strict=True):
    item, pair, related, weight = items[rows[:, 0].long()], rows[:, 1], rows[:, 2:4], rows[:, 4]
    trends = linear(0, item) + perceptron(1, item) + by_slot[rows[:, 0].long()]
    shared = torch.cat([trends, related], 1)
    again = perceptron(5, torch.cat([own[pair.long()], item, user.expand(len(rows), -1)], 1))
    again = again[:, 0] * has_core[pair.long()] + marked[pair.long()]
    lists = torch.full([len(rows)], True), pair < 0
    for gates, listed in zip(perceptron(3, user).view(2, 6), lists, strict=True):
        scores = shared @ gates + 3 * again * (pair >= 0)
        negatives, targets = listed & (weight > 0), listed & (weight == 0)
        if targets.any():
            z = (scores[negatives] + weight[negatives].log()).logsumexp(0)
            loss = loss + torch.nn.functional.softplus(z - scores[targets]).mean()
loss.backward()
print(json.dumps([loss.item(), *params.grad.tolist()]))
