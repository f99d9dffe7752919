"""Reads a network and a group of examples as JSON, and prints PyTorch's loss and gradient."""

import json
import sys

import torch

torch.set_default_dtype(torch.float64)
case = json.load(sys.stdin)
params = torch.tensor(case["network"]["params"], requires_grad=True)
shapes = [(4, 12), (16, 12), (4, 17), (16, 12), (12, 17), (32, 35), (1, 33)]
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
loss = torch.zeros(())
for user, rows in zip(users, map(torch.tensor, case["candidates"]), strict=True):
    item, pair, related, weight = items[rows[:, 0].long()], rows[:, 1], rows[:, 2:4], rows[:, 4]
    shared = torch.cat([linear(0, item) + perceptron(1, item), related], 1)
    again = perceptron(5, torch.cat([own[pair.long()], item, user.expand(len(rows), -1)], 1))
    lists = torch.full([len(rows)], True), pair < 0
    for gates, listed in zip(perceptron(3, user).view(2, 6), lists, strict=True):
        scores = shared @ gates + 3 * again[:, 0] * (pair >= 0)
        negatives, targets = listed & (weight > 0), listed & (weight == 0)
        if targets.any():
            z = (scores[negatives] + weight[negatives].log()).logsumexp(0)
            loss = loss + torch.nn.functional.softplus(z - scores[targets]).mean()
loss.backward()
print(json.dumps([loss.item(), *params.grad.tolist()]))
