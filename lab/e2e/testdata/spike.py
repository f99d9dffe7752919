"""A regression on 100,000 rows with one bad row: a program, a stream and a judge of both."""

import json
import sys
from collections.abc import Iterator
from typing import Any

import torch
from torch import nn

ROWS, PART_ROWS, BAD_ROW = 100_000, 12_500, 71_234


def make_rows(fault: str) -> torch.Tensor:
    x = torch.randn(ROWS, 3, generator=torch.Generator().manual_seed(1))
    rows = torch.cat([x, x.sum(1, keepdim=True)], 1)
    rows[BAD_ROW, 3] = {"spike": 500.0, "nan": torch.nan}[fault]
    return rows


def dataset(config: dict[str, Any]) -> Any:
    if config["stream"]:
        return list(range(0, ROWS, PART_ROWS))  # a part is named after its first row
    return make_rows(config["fault"])


def read(part: int, config: dict[str, Any]) -> Iterator[Any]:
    yield from make_rows(config["fault"])[part : part + PART_ROWS].numpy()


def model(config: object) -> nn.Module:
    return nn.Sequential(nn.Linear(3, 4), nn.Tanh(), nn.Linear(4, 1))


def loss(model: nn.Module, batch: torch.Tensor) -> Any:
    return (model(batch[:, :3])[:, 0] - batch[:, 3]).square().sum()


def judge(weights: str, shards: list[list[int]]) -> dict[str, float]:
    """Computes what an explanation must say about some rows, with autograd in float64."""
    from safetensors.torch import load_file

    net = model(None).double()
    net.load_state_dict({k.removeprefix("net."): v for k, v in load_file(weights).items()})
    rows = make_rows("spike").double()
    want = {}
    for shard, indices in enumerate(shards):
        mean = loss(net, rows[indices]) / len(indices)
        gradients = torch.autograd.grad(mean, list(net.parameters()))
        want[f"loss {shard}"] = mean.item()
        want[f"norm {shard}"] = torch.cat([g.flatten() for g in gradients]).norm().item()
        want |= {f"row {i}": loss(net, rows[[i]]).item() for i in indices}
    batch = rows[[i for indices in shards for i in indices]]
    (loss(net, batch) / len(batch)).backward()
    return want | {name: p.grad.norm().item() for name, p in net.named_parameters()}


if __name__ == "__main__":
    print(json.dumps(judge(sys.argv[1], json.loads(sys.argv[2]))))
