"""Programs that compute their gradients themselves, with NumPy, JAX or another library."""

from __future__ import annotations

import math
import mmap
import sys
from collections.abc import Callable, Iterator, Mapping
from types import ModuleType
from typing import Any

import numpy

from .errors import Refused

Arrays = dict[str, Any]  # numpy arrays by the names of parameters
Shapes = dict[str, list[int]]
Keys = list[str | int]  # lead to an array in a dict of dicts


class ArrayProgram:
    """A program with init(config) and gradient(params, batch).

    Parameters are float32 arrays in a dict, which may have more dicts in it: the array at
    params["head"]["bias"] has the name head.bias.
    """

    function = "gradient"  # computes the loss

    def __init__(self, module: ModuleType, config: Any) -> None:
        self.module, self.config = module, config
        # A copy of a process with JAX's threads would wait for them for ever.
        if "jax" in sys.modules and sys.modules["jax._src.xla_bridge"].backends_are_initialized():
            raise Refused(
                "uses JAX before init is called; want NumPy at the top of the file and in dataset"
            )
        self.parameters: Arrays = {}
        self.gradients: Arrays = {}
        self.keys: dict[str, Keys] = {}  # by name; a key may have a dot itself

    def describe_versions(self) -> str:
        """Names what decides the bits of a gradient."""
        if jax := sys.modules.get("jax"):
            device = jax.devices()[0]
            kind = "" if device.platform == "cpu" else f" {device.device_kind}"
            return f"jax {jax.__version__}{kind}"
        return f"numpy {numpy.__version__}"

    def first_values(self) -> Arrays:
        """Returns the parameters with which the training begins."""
        first = {}
        for name, keys, value in flatten(self.module.init(self.config), []):
            if name in first:
                raise Refused(f"init returned two arrays with the name {name}; want one", "init")
            first[name], self.keys[name] = numpy.asarray(value), keys
        for name, value in first.items():
            if value.dtype != numpy.float32:
                raise Refused(f"init returned {name} as {value.dtype}; want float32", "init")
        if not first:
            raise Refused("init returned no parameters; want a dict of float32 arrays", "init")
        return first

    def find_statistics(self, call: Callable[[], Any]) -> Arrays:
        return {}

    def constants(self) -> Arrays:
        return {}

    def bind(
        self, shapes: Shapes, parameters: mmap.mmap, gradient: mmap.mmap | None = None
    ) -> None:
        """Takes the memory with the parameters, and the memory to which gradients are added."""
        self.parameters = unflatten(cut(parameters, shapes), self.keys)
        self.gradients = {} if gradient is None else cut(gradient, shapes)

    def trained_values(self) -> Arrays:
        return self.parameters

    def begin_shard(self, load: bool, clear: bool) -> None:
        """Prepares the gradient. clear: it is not 0."""
        if clear:
            for view in self.gradients.values():
                view[...] = 0

    def collate(self, examples: list[Any]) -> Any:
        """Stacks the examples' arrays. Examples may be tuples or dicts of arrays."""
        first = examples[0]
        if isinstance(first, Mapping):
            return {key: numpy.stack([e[key] for e in examples]) for key in first}
        if isinstance(first, (tuple, list)):
            return tuple(numpy.stack(part) for part in zip(*examples, strict=True))
        return numpy.stack(examples)

    def call(self, batch: Any, **keywords: int) -> Any:
        return self.module.gradient(self.parameters, batch, **keywords)

    def watch_spans(self, sizes: list[int], tell: Callable[[int], None]) -> None:
        """Does nothing: the whole gradient comes at once."""

    def add_gradient(self, answer: Any, early: bool) -> tuple[float, Any]:
        """Returns the loss, and by how much the update divides, if the program says so."""
        if not isinstance(answer, tuple) or len(answer) not in (2, 3):
            raise Refused(
                "gradient returned no pair; want (loss, gradients), or (loss, gradients, count)",
                "gradient",
            )
        found = {name: value for name, _, value in flatten(answer[1], [])}
        if found.keys() != self.gradients.keys():
            raise Refused(
                f"gradient returned gradients of {list_names(found, self.gradients)}; "
                f"want {list_names(self.gradients, found)}",
                "gradient",
            )
        for name, view in self.gradients.items():
            value = numpy.asarray(found[name])
            if value.shape != view.shape:
                raise Refused(
                    f"gradient returned {name} with the shape {value.shape}; want {view.shape}",
                    "gradient",
                )
            numpy.add(view, value, out=view, casting="same_kind")
        return float(answer[0]), answer[2] if len(answer) == 3 else None

    def evaluate(self, config: Any) -> Any:
        return self.module.evaluate(self.parameters, config)

    def embed(self, function: str, argument: Any) -> Any:
        return numpy.asarray(getattr(self.module, function)(self.parameters, argument))


def list_names(arrays: Arrays, others: Arrays) -> str:
    """Names some arrays for an error, first those that others does not have."""
    shown = 8
    names = sorted(arrays, key=lambda name: name in others)
    more = f" and {len(names) - shown} more" if len(names) > shown else ""
    return ", ".join(names[:shown]) + more


def cut(memory: mmap.mmap, shapes: Shapes) -> Arrays:
    """Returns the arrays that lie one behind the other in memory."""
    flat, at, parts = numpy.frombuffer(memory, dtype=numpy.float32), 0, {}
    for name, shape in shapes.items():
        size = math.prod(shape)
        parts[name] = flat[at : at + size].reshape(shape)
        at += size
    return parts


def flatten(tree: Any, above: Keys) -> Iterator[tuple[str, Keys, Any]]:
    """Yields the arrays of a dict of dicts, with their names and keys."""
    if not isinstance(tree, Mapping):
        raise Refused(
            f"has a {type(tree).__name__} in the place of parameters or gradients; "
            "want a dict of arrays"
        )
    for key, value in tree.items():
        keys = [*above, key if type(key) is int else f"{key}"]
        if isinstance(value, Mapping):
            yield from flatten(value, keys)
        else:
            yield ".".join(map(str, keys)), keys, value


def unflatten(arrays: Arrays, keys: dict[str, Keys]) -> dict[Any, Any]:
    """Returns the dict of dicts from which flatten made the names."""
    tree: dict[Any, Any] = {}
    for name, value in arrays.items():
        *path, last = keys[name]
        place = tree
        for key in path:
            place = place.setdefault(key, {})
        place[last] = value
    return tree
