"""The sparse gradients of a shard. They leave the lane as rows, beside the dense gradient."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager
from typing import Any

import numpy
import torch

from ..core.errors import NotFinite, Refused
from ..core.tensorfile import pack_tensors, store_array, unpack_tensors
from .bulk import CPU, transfer_tensors
from .tensors import Tensors

INDICES, VALUES = "indices/", "values/"  # come before the name of a table in packed rows


def list_declared(network: torch.nn.Module) -> set[str]:
    """Returns the weights of the layers that have sparse=True."""
    kinds = (torch.nn.Embedding, torch.nn.EmbeddingBag)
    weights = {id(m.weight) for m in network.modules() if isinstance(m, kinds) and m.sparse}
    return {name for name, p in network.named_parameters() if id(p) in weights}


class Rows:
    """Takes the sparse gradients of a backward pass.

    A table has no gradient before the pass, so PyTorch leaves a sparse one. Any other parameter has
    its part of the dense vector, to which PyTorch would add a sparse gradient, as of
    functional.embedding. A hook takes such a gradient aside, and the update makes the parameter a
    table.
    """

    def __init__(self) -> None:
        self.hooked: set[str] = set()
        self.is_open = False  # the hooks leave torch.autograd.grad alone
        self.gathered: Collection[str] = ()
        self.aside: Tensors = {}
        self.dense: set[str] = set()  # the parameters that have got a dense gradient

    def make_hook(self, name: str) -> Callable[[torch.Tensor], torch.Tensor]:
        def take_aside(gradient: torch.Tensor) -> torch.Tensor:
            if not self.is_open or not gradient.is_sparse or name in self.gathered:
                self.dense.add(name)
                return gradient
            self.aside[name] = self.aside[name] + gradient if name in self.aside else gradient
            return torch.zeros_like(gradient)

        return take_aside

    @contextmanager
    def watch(self, summed: Tensors, gathered: Collection[str]) -> Iterator[None]:
        """Surrounds a backward pass. summed are the parameters that are no tables.

        gathered gets the names of those whose sparse gradients stand for dense ones.
        """
        self.gathered = gathered
        for name, p in summed.items():
            if p.requires_grad and name not in self.hooked:
                p.register_hook(self.make_hook(name))
                self.hooked.add(name)
        self.is_open, self.aside, self.dense = True, {}, set()
        try:
            yield
        finally:
            self.is_open = False

    def pack(self, tables: Tensors, function: str) -> bytes:
        """Returns the distinct rows of each sparse gradient, in ascending order."""
        gradients = {name: p.grad for name, p in tables.items() if p.grad is not None}
        for p in tables.values():
            p.grad = None
        parts: Tensors = {}
        for name, gradient in {**gradients, **self.aside}.items():
            if not gradient.is_sparse or (name in self.aside and name in self.dense):
                raise refuse_dense(function, name)
            rows = (gradient.detach() if gradient.requires_grad else gradient).coalesce()
            parts[INDICES + name], parts[VALUES + name] = split_rows(rows, name, function)
        moved = transfer_tensors(list(parts.values()), CPU)
        # NumPy's operators cost a fraction of PyTorch's, and a shard has few rows.
        arrays = {key: t.numpy(force=True) for key, t in zip(parts, moved, strict=True)}
        for name, gradient in {**gradients, **self.aside}.items():
            indices = arrays[INDICES + name] = arrays[INDICES + name][0]
            check_rows(indices, arrays[VALUES + name], gradient.shape[0], name, function)
        stored = {key: store_array(array) for key, array in arrays.items()}
        # Indices come first, so that all tensors are aligned.
        return pack_tensors(dict(sorted(stored.items()))) if stored else b""


def unpack_rows(packed: bytearray) -> dict[str, tuple[torch.Tensor, torch.Tensor]]:
    """Returns indices and values by table, in the memory of what Rows.pack has returned."""
    stored = unpack_tensors(packed)[0] if packed else {}
    views = {
        k: torch.from_numpy(t.read().view(t.dtype).reshape(t.shape)) for k, t in stored.items()
    }
    names = (key.removeprefix(INDICES) for key in stored if key.startswith(INDICES))
    return {n: (views[INDICES + n], views[VALUES + n]) for n in names}


def split_rows(rows: torch.Tensor, name: str, function: str) -> tuple[torch.Tensor, torch.Tensor]:
    """Returns indices [1, n] and values [n, ...] of a coalesced gradient."""
    if rows.sparse_dim() != 1:
        raise Refused(
            f"{function} gives {name} a gradient that is sparse in {rows.sparse_dim()} dimensions; "
            "want whole rows, as embeddings give, or a dense gradient",
            function,
        )
    return rows._indices(), rows._values()


def check_rows(indices: Any, values: Any, length: int, name: str, function: str) -> None:
    """Refuses rows that would spoil a table of this length. They are arrays of NumPy."""
    for row in (indices.item(0), indices.item(-1)) if len(indices) else ():
        if not 0 <= row < length:  # PyTorch does not check a gradient that a program has made
            raise Refused(
                f"{function} gives {name} a gradient in row {row}; want 0 to {length - 1}",
                function,
            )
    if not (finite := numpy.isfinite(values)).all():
        row = finite.reshape(len(values), -1).all(1).argmin()
        raise NotFinite(
            f"{function} gives NaN or infinity in the gradient of {name}, first in row "
            f"{int(indices[row])}; want finite numbers: look at the examples with this row, or "
            "lower the learning rate",
            function,
        )


def refuse_dense(function: str, name: str) -> Refused:
    return Refused(
        f"{function} gives the table {name} a dense gradient, as a tied output layer or a penalty "
        "on all rows does; want only lookups of its rows, or sparse=False for this table",
        function,
    )


def note_sparse(
    parameters: Tensors,
    notes: list[tuple[str, str]],
    function: str,
    is_gathered: Callable[[str], bool],
) -> None:
    """Makes the first sparse gradient add a note, in a job without what.program.sparse."""
    said = len(notes)

    def make_hook(name: str) -> Callable[[torch.Tensor], None]:
        def note(gradient: torch.Tensor) -> None:
            if gradient.is_sparse and len(notes) == said and not is_gathered(name):
                text = (
                    f"{name} has a sparse gradient, and the job makes it dense, so a step costs as "
                    "much as the table is large; set what.program.sparse, with the program's own "
                    "optimizer"
                )
                notes.append((function, text))

        return note

    for name, p in parameters.items():
        if p.requires_grad:
            p.register_hook(make_hook(name))
