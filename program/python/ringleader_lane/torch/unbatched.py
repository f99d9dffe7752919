"""A DataLoader with batch_size=None, whose items are whole batches."""

from __future__ import annotations

import dataclasses
from collections.abc import Callable
from typing import Any

from torch.utils import data


def wrap_unbatched(loader: Any) -> Any:
    """Turns a DataLoader with batch_size=None into one whose batches are one of its items."""
    is_indexed = type(loader) is data.DataLoader and hasattr(loader.sampler, "__len__")
    if not is_indexed or loader.batch_sampler is not None:
        return loader
    same = {name: getattr(loader, name) for name in ("sampler", "num_workers", "worker_init_fn")}
    return data.DataLoader(loader.dataset, collate_fn=Unbatch(loader.collate_fn), **same)


@dataclasses.dataclass
class Unbatch:
    convert: Callable[[object], object]

    def __call__(self, items: list[object]) -> object:
        return self.convert(items[0])
