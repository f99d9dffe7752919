"""Makes a lookup in a large dense table cost a shard only the rows that it touches.

The lookup runs on a copy of those rows. Their order stays, so PyTorch adds the same numbers in the
same order as for the whole table. Their gradient travels on as a coalesced sparse tensor, which
autograd adds to other gradients of the table as it would add the dense one.
"""

from __future__ import annotations

import functools
import inspect
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any

import torch

from .bypass import Bypass, has_hooks_of_program

LARGE_TABLE = 1 << 19  # elements; the dense gradient of a smaller table is cheaper
ROWS_PER_ID = 4  # the same holds for a table with fewer rows than this for each id of a lookup

PLAIN = {name: getattr(torch.nn.functional, name) for name in ("embedding", "embedding_bag")}
PARAMETERS = {name: list(inspect.signature(f).parameters) for name, f in PLAIN.items()}


class GatherRows(torch.autograd.Function):
    @staticmethod
    def forward(ctx: Any, table: torch.Tensor, rows: torch.Tensor, place: Any) -> torch.Tensor:
        ctx.rows, ctx.place = rows, place
        ctx.set_materialize_grads(False)
        return table.index_select(0, rows)

    @staticmethod
    def backward(ctx: Any, values: torch.Tensor | None) -> tuple[torch.Tensor | None, None, None]:
        bypass, name = ctx.place
        table = bypass.parameters[name]
        if values is None:
            return None, None, None
        is_seen = torch.is_grad_enabled() or has_hooks_of_program(table._backward_hooks)
        if bypass.words is None or is_seen:
            return values.new_zeros(table.shape).index_copy(0, ctx.rows, values), None, None
        bypass.gathered.add(name)
        gradient = torch.sparse_coo_tensor(
            ctx.rows[None], values, table.shape, is_coalesced=True, check_invariants=False
        )
        return gradient, None, None


@contextmanager
def gather_lookups(bypass: Bypass | None) -> Iterator[None]:
    """Replaces functional.embedding and embedding_bag, if the model may have a large table."""
    places = {
        id(p): (bypass, name)
        for name, p in (bypass.parameters.items() if bypass else ())
        if p.ndim == 2 and p.numel() >= LARGE_TABLE and p.is_contiguous()
    }
    # A function that the program has replaced itself stays.
    names = [n for n, plain in PLAIN.items() if places and getattr(torch.nn.functional, n) is plain]
    for name in names:
        setattr(torch.nn.functional, name, wrap_lookup(name))
    PLACES.update(places)
    try:
        yield
    finally:
        PLACES.clear()
        for name in names:
            setattr(torch.nn.functional, name, PLAIN[name])


PLACES: dict[int, tuple[Bypass | None, str]] = {}  # of the large tables, by id


@functools.cache  # torch.compile would compile again for a new function
def wrap_lookup(name: str) -> Callable[..., torch.Tensor]:
    plain = PLAIN[name]

    def look_up(*arguments: Any, **keywords: Any) -> Any:
        if torch.compiler.is_compiling():
            return plain(*arguments, **keywords)
        changes = gather_rows({**dict(zip(PARAMETERS[name], arguments, strict=False)), **keywords})
        return plain(**changes) if changes else plain(*arguments, **keywords)

    return look_up


def gather_rows(call: dict[str, Any]) -> dict[str, Any] | None:
    """Returns the arguments of a lookup in the touched rows, or None: it must stay as it is."""
    ids, table, padding = call.get("input"), call.get("weight"), call.get("padding_idx")
    place = PLACES.get(id(table))
    if place is None or table is None or call.get("sparse") or call.get("max_norm") is not None:
        return None
    if type(ids) is not torch.Tensor or ids.dtype not in (torch.int32, torch.int64):
        return None
    if not torch.is_grad_enabled() or torch._C._are_functorch_transforms_active() or ids.is_nested:
        return None
    if not 0 < ids.numel() * ROWS_PER_ID <= len(table) or torch._C._is_tracing():
        return None
    flat = ids.reshape(-1).long()
    if padding is not None:  # with its row, PyTorch takes the same way as for the whole table
        flat = torch.cat([flat, flat.new_tensor([padding + len(table) * (padding < 0)])])
    rows, places = torch.unique(flat, return_inverse=True)
    if rows[0] < 0 or rows[-1] >= len(table):
        return None  # for PyTorch's own error
    return {
        **call,
        "input": places[: ids.numel()].to(ids.dtype).view(ids.shape),
        "weight": GatherRows.apply(table, rows, place),  # type: ignore[no-untyped-call]
        "padding_idx": None if padding is None else int(places[-1]),
    }
