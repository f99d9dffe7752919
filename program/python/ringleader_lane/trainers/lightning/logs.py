"""The values of self.log: in shards, in the update, and in checkpoints."""

from __future__ import annotations

import collections
from collections.abc import Callable
from typing import Any, cast

import torch

from ...core.errors import Refused
from ...core.functions import fetch_numbers
from ...torch.tensors import read_layout
from ..attributes.metrics import is_metric, read_batch_value, write_batch_value
from ..hooks.records import LogCall, ShardReport

REDUCTIONS: dict[str, Callable[[list[Any]], Any]] = {"sum": sum, "max": max, "min": min}


class Logged:
    """The values of self.log in one shard or one validation."""

    def __init__(self) -> None:
        self.entries: dict[str, list[tuple[Any, int | None]]] = collections.defaultdict(list)
        self.reductions: dict[str, str] = {}
        self.count_batch: Callable[[], int] = lambda: 1  # returns the size of the present batch
        self.suffix = ""  # names the present loader, if a validation has several
        self.calls: list[tuple[str, object, dict[str, object]]] = []  # the arguments of add

    def add(self, name: str, value: Any, options: dict[str, Any]) -> None:
        """options are the further arguments of LightningModule.log."""
        if isinstance(value, torch.Tensor):  # the step may change it in place afterwards
            value = value.detach().clone()
        self.calls.append((name, value, options))
        name += self.suffix if options.get("add_dataloader_idx", True) else ""
        reduce = options.get("reduce_fx", "mean")
        reduction = str(getattr(reduce, "__name__", reduce)).lower().replace("avg", "mean")
        if reduction != "mean" and reduction not in REDUCTIONS:
            raise Refused(
                f"trainer logs {name} with reduce_fx={reduction}; want mean, sum, max or min",
                "trainer",
            )
        self.reductions[name], size = reduction, None
        if not is_metric(value):
            if isinstance(value, torch.Tensor) and value.is_cuda:  # reduce waits once for all
                value = value.reshape(())
            else:
                value = float(value)
            size = options.get("batch_size") or (self.count_batch() if reduction == "mean" else 1)
        self.entries[name].append((value, size))

    def reduce(self) -> dict[str, float]:
        """Returns a number for each name, as Lightning does at the end of an epoch."""
        numbers = {}
        values = iter(fetch_numbers([x for some in self.entries.values() for x, _ in some]))
        for name, held in self.entries.items():
            entries = [(next(values), size) for _, size in held]
            if entries[-1][1] is None:
                numbers[name] = float(entries[-1][0].compute())
            elif self.reductions[name] == "mean":
                total = sum(value * size for value, size in entries)
                numbers[name] = total / sum(size or 0 for _, size in entries)
            else:
                numbers[name] = REDUCTIONS[self.reductions[name]]([value for value, _ in entries])
        return numbers


# Options of self.log that are the same in the update as in a shard.
REPEATED = ("prog_bar", "logger", "on_step", "on_epoch", "batch_size", "add_dataloader_idx")


def list_calls(logged: Logged, network: torch.nn.Module) -> list[LogCall]:
    """Returns the calls of a shard, for repeat_calls. A metric has its name as a layer."""
    layers = {id(layer): name for name, layer in read_layout(network).layers.items()}
    calls = []
    for name, value, options in logged.calls:
        call: LogCall = {
            "name": name,
            "options": {key: options[key] for key in REPEATED if key in options},
        }
        if is_metric(value):
            call |= {"metric": layers[id(value)], "value": read_batch_value(value)}
        else:
            call |= {"reduce": logged.reductions[name], "value": torch.as_tensor(value).detach()}
        calls.append(call)
    return calls


def repeat_calls(module: Any, log: Callable[..., None], reports: list[ShardReport]) -> None:
    """Logs the values of a round's shards as those of one batch. log is Lightning's own."""
    found = collections.defaultdict(list)
    for report in reports:
        counts: collections.Counter[str] = collections.Counter()
        for call in cast("list[LogCall]", report["logs"]):
            counts[call["name"]] += 1
            size = call["options"].get("batch_size") or report["examples"]
            found[call["name"], counts[call["name"]]].append((call, size))
    for (name, _), calls in found.items():
        first, sizes = calls[0][0], [size for _, size in calls]
        values, reduce = [call["value"] for call, _ in calls], first.get("reduce", "mean")
        value = values[0]
        if len(values) > 1 and all(isinstance(x, torch.Tensor) for x in values):
            value = average(values, sizes) if reduce == "mean" else REDUCTIONS[reduce](values)
        if "metric" in first:
            metric = module.get_submodule(first["metric"])
            write_batch_value(metric, value)
            log(module, name, metric, **first["options"])
        else:
            options = {**first["options"], "batch_size": sum(sizes), "reduce_fx": reduce}
            log(module, name, value.float(), **options)


def average(values: list[Any], sizes: list[int]) -> Any:
    if len(values) == 1:
        return values[0]
    return sum(value * size for value, size in zip(values, sizes, strict=True)) / sum(sizes)
