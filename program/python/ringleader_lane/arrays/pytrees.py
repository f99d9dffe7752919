"""Nested parameters: dicts, lists and tuples, and all classes that JAX knows as pytrees."""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterator, Mapping
from typing import Any

from ..core.errors import Refused

Build = Callable[[list[Any]], Any]


def split_node(node: Any) -> tuple[list[Any], list[Any], Build] | None:
    """Returns the keys and the children of a node, and a function that makes such a node.

    A leaf has none. Mappings keep their order, on which the bits of a job depend; JAX sorts them.
    """
    jax = sys.modules.get("jax")
    if hasattr(node, "__array__") and not hasattr(node, "tree_flatten") and is_leaf(node):
        return None
    if isinstance(node, Mapping):
        keys = [key if type(key) is int else f"{key}" for key in node]
        kind: Any = dict if isinstance(node, dict) or is_leaf(node) else type(node)
        return keys, list(node.values()), lambda parts: kind(dict(zip(keys, parts, strict=True)))
    if hasattr(node, "_fields"):  # a named tuple
        return list(node._fields), list(node), type(node)._make
    if type(node) in (list, tuple):
        return list(range(len(node))), list(node), type(node)
    if jax is None or node is None or is_leaf(node):
        return None
    found, shape = jax.tree_util.tree_flatten_with_path(node, is_leaf=lambda x: x is not node)
    keys = [jax.tree_util.keystr(path).strip(".[]'<>") for path, _ in found]
    return keys, [child for _, child in found], shape.unflatten


def is_leaf(node: Any) -> bool:
    jax = sys.modules.get("jax")
    return jax is None or bool(jax.tree_util.all_leaves([node]))


def walk_leaves(node: Any, name: str = "") -> Iterator[tuple[str, Any]]:
    """Yields the leaves with their names: that of params["head"][0] is head.0."""
    split = split_node(node)
    if split is None:
        yield name or "params", node
        return
    for key, child in zip(split[0], split[1], strict=True):
        yield from walk_leaves(child, f"{name}.{key}" if name else f"{key}")


def name_leaves(tree: Any, function: str) -> dict[str, Any]:
    """Returns the leaves by name. function has returned the tree."""
    leaves = {}
    for name, leaf in walk_leaves(tree):
        if name in leaves:
            raise Refused(
                f"{function} returned two arrays with the name {name}; want one", function
            )
        leaves[name] = leaf
    return leaves


def map_leaves(node: Any, change: Callable[[str, Any], Any], name: str = "") -> Any:
    """Returns a tree of the same form, with what change returns for each name and leaf."""
    split = split_node(node)
    if split is None:
        return change(name or "params", node)
    keys, children, build = split
    names = (f"{name}.{key}" if name else f"{key}" for key in keys)
    return build([map_leaves(child, change, n) for n, child in zip(names, children, strict=True)])
