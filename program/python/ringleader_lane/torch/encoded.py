"""What encode returns: a tree of tensors, as bytes for the other workers, and joined again."""

from __future__ import annotations

import dataclasses
import functools
import json
import sys
from collections.abc import Mapping
from typing import Any, NamedTuple

import torch

from ..core.errors import NotFinite, Refused
from ..core.tensorfile import pack_tensors, unpack_tensors
from .bulk import CPU, transfer_tensors
from .tensors import Tensors, can_store, load_tensor, store_tensor

ROOT = "encoded"  # begins the path of each tensor
MAX_BYTES = 1 << 30  # of all shards of a step; each worker holds them several times


def flatten(value: Any, path: str, leaves: Tensors) -> Any:
    """Returns the form of a tree as JSON, and adds its tensors to leaves, by path."""
    kind = type(value)
    if value is None:
        return None
    if isinstance(value, torch.Tensor):
        if not value.ndim or value.is_nested or not can_store(value):
            raise Refused(
                f"encode returns {path} as a single number or in a special layout; want a dense "
                "tensor whose first dimension is the examples, and use parameters such as a "
                "temperature in joint_loss",
                "encode",
            )
        leaves[path] = value
        return path
    if hasattr(value, "_fields") or dataclasses.is_dataclass(value):
        names = getattr(value, "_fields", None) or [f.name for f in dataclasses.fields(value)]
        if find_class(kind.__module__, kind.__qualname__) is kind:
            fields = {
                name: flatten(getattr(value, name), f"{path}.{name}", leaves) for name in names
            }
            return {"class": [kind.__module__, kind.__qualname__, fields]}
    elif isinstance(value, Mapping) and all(type(key) in (str, int) for key in value):
        return {"dict": [[k, flatten(part, f"{path}[{k!r}]", leaves)] for k, part in value.items()]}
    elif kind in (list, tuple):
        return {
            kind.__name__: [flatten(part, f"{path}[{i}]", leaves) for i, part in enumerate(value)]
        }
    raise Refused(
        f"encode returns {path} as a {kind.__name__}; want tensors, alone or in dicts, lists, "
        "tuples, and the named tuples and dataclasses of a module",
        "encode",
    )


def find_class(module: str, name: str) -> Any:
    """Returns a named tuple or a dataclass of a module that is loaded, or None."""
    kind = functools.reduce(
        lambda at, key: getattr(at, key, None), name.split("."), sys.modules.get(module)
    )
    return kind if hasattr(kind, "_fields") or dataclasses.is_dataclass(kind) else None


def unflatten(form: Any, leaves: Tensors) -> Any:
    if not isinstance(form, dict):
        return None if form is None else leaves[form]
    ((kind, content),) = form.items()
    if kind == "class":
        module, name, fields = content
        return find_class(module, name)(**{n: unflatten(f, leaves) for n, f in fields.items()})
    if kind == "dict":
        return {key: unflatten(part, leaves) for key, part in content}
    return (list if kind == "list" else tuple)(unflatten(part, leaves) for part in content)


def pack_encoded(
    value: Any, examples: int, shards: int, doubts: bool = False
) -> tuple[bytes, Tensors]:
    """Returns what encode has returned as bytes, and its tensors that require a gradient.

    With doubts, a NaN in one of those raises NotFinite. An infinity may be a mask.
    """
    leaves: Tensors = {}
    form = flatten(value, ROOT, leaves)
    if not leaves:
        raise Refused("encode returns no tensor; want what joint_loss needs of a batch", "encode")
    if (size := sum(t.nbytes for t in leaves.values())) * shards > MAX_BYTES:
        raise Refused(
            f"encode returns {size} bytes for a shard, most of them in "
            f"{max(leaves, key=lambda path: leaves[path].nbytes)}; want at most {MAX_BYTES // shards}, "
            "because each worker gets those of all shards: pool them, or lower what.examples_per_shard",
            "encode",
        )
    roots = {path: t for path, t in leaves.items() if t.requires_grad}
    on_gpu = {path: t for path, t in leaves.items() if t.device != CPU}
    leaves.update(zip(on_gpu, transfer_tensors(list(on_gpu.values()), CPU), strict=True))
    for path in roots if doubts else ():
        if leaves[path].isnan().any():
            raise NotFinite(f"encode returns NaN in {path}", "encode")
    tree = json.dumps({"form": form, "examples": examples, "roots": list(roots)})
    return pack_tensors({path: store_tensor(t) for path, t in leaves.items()}, tree), roots


class Joined(NamedTuple):
    """The encoded values of a step."""

    value: Any  # as encode returns it, for the examples of all shards
    examples: int
    parts: dict[int, Tensors]  # by shard with examples: the leaves of the graph


def join_encoded(packed: list[bytearray], device: torch.device) -> Joined:
    """Concatenates what pack_encoded has returned, in the order of the shards."""
    parts: dict[int, Tensors] = {}
    trees = {}
    for shard, content in enumerate(packed):
        if content:
            stored, text = unpack_tensors(content)
            tree = trees[shard] = json.loads(text)
            parts[shard] = {
                path: load_tensor(t).to(device).requires_grad_(path in tree["roots"])
                for path, t in stored.items()
            }
    first = min(parts)
    for shard, leaves in parts.items():
        for path in {**parts[first], **leaves}:
            here, there = describe_leaf(leaves.get(path)), describe_leaf(parts[first].get(path))
            if here != there:
                raise Refused(
                    f"encode returns {path} as {here} in shard {shard}, and as {there} in shard "
                    f"{first}; want tensors that differ only in their first dimension: pad the "
                    "others to a fixed size",
                    "encode",
                )
    whole = {path: torch.cat([leaves[path] for leaves in parts.values()]) for path in parts[first]}
    examples = sum(tree["examples"] for tree in trees.values())
    return Joined(unflatten(trees[first]["form"], whole), examples, parts)


def describe_leaf(t: torch.Tensor | None) -> str:
    return "nothing" if t is None else f"{t.dtype} [{', '.join(['n', *map(str, t.shape[1:])])}]"


def explain_unfit(joined: Joined) -> str:
    """Says why a joint loss may be NaN or infinite."""
    for shard, leaves in joined.parts.items():
        for path, t in leaves.items():
            if t.is_floating_point() and len(rows := (~t.isfinite()).nonzero()):
                return f"{path} is not finite in row {int(rows[0, 0])} of shard {shard}"
    return "the encoded values are finite, so look at its own operators, or lower the learning rate"
