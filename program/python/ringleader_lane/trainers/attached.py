"""What a LightningModule gets as self.trainer and self.log."""

from __future__ import annotations

import collections
from collections.abc import Callable
from typing import Any

import torch

from ..runtime.errors import Refused
from ..runtime.functions import fetch_numbers

REDUCTIONS: dict[str, Callable[[list[float]], float]] = {"sum": sum, "max": max, "min": min}


class AttachedTrainer:
    """Has the attributes of Lightning's Trainer that the adapter sets, and refuses all others.

    A real Trainer that does not run would answer with first values, such as no metrics.
    """

    def __getattr__(self, name: str) -> Any:
        if name.startswith("_"):  # Python's protocols ask for such names
            raise AttributeError(name)
        raise Refused(
            f"trainer has a module that uses self.trainer.{name}, which a job does not have there; "
            f"it has {', '.join(sorted(vars(self)))}",
            "trainer",
        )


class Logged:
    """The values of self.log in one shard or one validation."""

    def __init__(self, metric: type) -> None:
        """metric is the class torchmetrics.Metric."""
        self.metric = metric
        self.entries: dict[str, list[tuple[Any, int | None]]] = collections.defaultdict(list)
        self.reductions: dict[str, str] = {}
        self.count_batch: Callable[[], int] = lambda: 1  # returns the size of the present batch
        self.suffix = ""  # names the present loader, if a validation has several

    def add(self, name: str, value: Any, options: dict[str, Any]) -> None:
        """options are the further arguments of LightningModule.log."""
        name += self.suffix if options.get("add_dataloader_idx", True) else ""
        reduce = options.get("reduce_fx", "mean")
        reduction = str(getattr(reduce, "__name__", reduce)).lower().replace("avg", "mean")
        if reduction != "mean" and reduction not in REDUCTIONS:
            raise Refused(
                f"trainer logs {name} with reduce_fx={reduction}; want mean, sum, max or min",
                "trainer",
            )
        self.reductions[name], size = reduction, None
        if not isinstance(value, self.metric):
            if isinstance(value, torch.Tensor) and value.is_cuda:  # reduce waits once for all
                value = value.detach().reshape(()).clone()
            else:
                value = float(value.detach() if isinstance(value, torch.Tensor) else value)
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
