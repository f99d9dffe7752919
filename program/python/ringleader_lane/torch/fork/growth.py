"""Tables that have more rows in a fork. New rows begin as the new model and optimizer make them."""

from __future__ import annotations

import collections
from typing import Any, NamedTuple

import torch

from ...core.errors import Refused
from ...core.tensorfile import Stored
from ...state.carryover import Fork, refuse_fork


def list_tables(network: torch.nn.Module) -> list[str]:
    """Returns the names of the parameters that may grow.

    Those are embeddings, what has as many rows as one, such as a bias for each item, and linear
    layers. Only an output layer can grow so: the layer after any other would get more columns.
    """
    kinds = (torch.nn.Embedding, torch.nn.EmbeddingBag)
    layers = [m for m in network.modules() if isinstance(m, (*kinds, torch.nn.Linear))]
    own = {id(p) for m in layers for p in m.parameters(recurse=False)}
    rows = {(m.num_embeddings,) for m in layers if isinstance(m, kinds)}
    return [n for n, p in network.named_parameters() if id(p) in own or p.shape[:1] in rows]


def find_grown(network: torch.nn.Module, stored: dict[str, Stored], fork: Fork) -> dict[str, int]:
    """Returns the rows that the source has of each table that has more now."""
    grown = {}
    for name in (name for name in list_tables(network) if name in stored):
        (rows, *width), (old, *old_width) = network.get_parameter(name).shape, stored[name].shape
        if width == old_width and rows < old:
            cause = f"has the table {name} with {rows} rows, and the source has {old}"
            raise Refused(f"model {cause}; want at least {old} rows: no table may shrink", "model")
        if width == old_width and rows > old:
            grown[name] = old
            fork.notes.append(f"the table {name} grows from {old} to {rows} rows")
    return grown


class Table(NamedTuple):
    """A table that has grown."""

    name: str
    weight: torch.Tensor
    old_rows: int

    def grow_state(self, state: Any, fresh: Any, optimizer: Any, group: dict[str, Any]) -> Any:
        """Returns an optimizer's state of the table. fresh is what the new one has, if anything."""
        grown, probed = dict(state), None
        for key, old in state.items():
            if not isinstance(old, torch.Tensor) or old.shape[:1] != (self.old_rows,):
                continue
            shape = (len(self.weight), *old.shape[1:])
            if old.is_sparse:  # the momentum of SGD, in which a missing row is 0
                grown[key] = torch.sparse_coo_tensor(
                    old._indices(),
                    old._values(),
                    shape,
                    check_invariants=True,
                    is_coalesced=old.is_coalesced(),
                )
                continue
            if getattr((fresh or {}).get(key), "shape", None) == shape:
                new = fresh[key][self.old_rows :]
            else:
                probed = probed or self.probe_state(optimizer, group)
                new = probed.get(key)
            if getattr(new, "shape", None) == (shape[0] - self.old_rows, *shape[1:]):
                grown[key] = torch.cat([old, new.to(old)])
            elif getattr(new, "shape", None) != old.shape:  # or it has no rows, only their number
                raise self.refuse_growth(optimizer, f"makes no {key} for them")
        return grown

    def probe_state(self, optimizer: Any, group: dict[str, Any]) -> dict[str, Any]:
        """Returns the state that an optimizer makes in its first step, for rows without a gradient.

        Most optimizers make none before. A twin of the optimizer steps a copy of the new rows.
        """
        rows = torch.nn.Parameter(self.weight.detach()[self.old_rows :].clone())
        twin = object.__new__(type(optimizer))
        vars(twin).update(vars(optimizer), state=collections.defaultdict(dict))
        twin.param_groups = [{**group, "params": [rows], "weight_decay": 0}]
        rows.grad = torch.zeros_like(rows)
        if isinstance(twin, torch.optim.SparseAdam):
            rows.grad = rows.grad.to_sparse(1)
        try:
            type(twin).step(twin)
        except Exception as error:
            raise self.refuse_growth(optimizer, f"cannot make one: {error}") from error
        return dict(twin.state[rows])

    def refuse_growth(self, optimizer: Any, cause: str) -> Exception:
        needs = f"returns a {type(optimizer).__name__} that needs a state for the new rows of"
        return refuse_fork("optimizer", f"{needs} {self.name}, and {cause}", "the same rows")


def grow_copies(old: Any, new: Any, tables: set[tuple[int, ...]]) -> Any:
    """Gives a part such as a moving average the new rows of its copies of tables.

    tables has the old rows, the rows and the width of each table that has grown.
    """
    if isinstance(old, dict) and isinstance(new, dict):
        grown = old.copy()
        grown.update({key: grow_copies(old[key], new[key], tables) for key in old if key in new})
        return grown
    if type(old) in (list, tuple) and isinstance(new, (list, tuple)) and len(old) == len(new):
        return type(old)(grow_copies(a, b, tables) for a, b in zip(old, new, strict=True))
    are_tensors = isinstance(old, torch.Tensor) and isinstance(new, torch.Tensor)
    if are_tensors and old.shape[1:] == new.shape[1:] and (*old.shape[:1], *new.shape) in tables:
        return torch.cat([old, new.detach()[len(old) :].to(old)])
    return old
