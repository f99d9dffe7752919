"""Programs that compute their gradients themselves, with NumPy, JAX or another library."""

from __future__ import annotations

import contextlib
import itertools
import math
import mmap
import sys
from collections.abc import Callable, Mapping
from typing import Any

import numpy

from ..core.errors import Refused
from ..core.functions import Functions, Loss, split_loss
from ..core.memory import drop_writes
from ..core.messages import BindRequest, Outline, ShardExtra, ShardRequest
from ..core.tensorfile import TYPES, Stored, store_array
from ..usercode.stored import stored
from .gradient import ArrayGradient
from .pytrees import map_leaves, name_leaves

Arrays = dict[str, Any]  # by the names of parameters
Shapes = dict[str, list[int]]

TRAINED = object()  # stands for a parameter in the form of the tree


class ArrayProgram:
    """A program with init(config) and gradient(params, batch).

    Parameters are the float32 arrays of a pytree: the one at params["head"]["bias"] has the name
    head.bias. Other leaves, such as integers and functions, stay as they are.
    """

    function = "gradient"  # computes the loss
    may_stack = True  # see stack_lists

    def __init__(self, functions: Functions, config: Any, device: str) -> None:
        self.functions, self.config, self.on_gpu = functions, config, device != "cpu"
        self.needs_gpu = device == "cuda"
        # A copy of a process with JAX's threads would wait for them for ever.
        if "jax" in sys.modules and sys.modules["jax._src.xla_bridge"].backends_are_initialized():
            raise Refused(
                "uses JAX before init is called; want NumPy at the top of the file and in dataset"
            )
        self.notes: list[tuple[str, str]] = []
        self.shapes: Shapes = {}
        self.form: Any = None  # the tree without its parameters
        self.stacks = False
        self.parameters: Any = None
        self.gradient = ArrayGradient(on_gpu=False)  # only a recipe sums on a GPU

    @property
    def sizes(self) -> dict[str, int]:
        """Has the elements of each parameter in the gradient, and in the memory of the lanes."""
        return {name: math.prod(shape) for name, shape in self.shapes.items()}

    def describe_versions(self) -> str:
        """Names what decides the bits of a gradient."""
        jax = sys.modules.get("jax")
        if jax is None:
            return f"numpy {numpy.__version__}"
        device = jax.devices()[0]
        if device.platform == "cpu" and self.needs_gpu:
            raise Refused(
                f"cannot use the GPU: jax {jax.__version__} finds none; "
                "install a JAX with CUDA for how.python",
                local=True,
            )
        return f"jax {jax.__version__}" + (
            "" if device.platform == "cpu" else f" {device.device_kind}"
        )

    def first_values(self) -> Arrays:
        """Returns the parameters with which the training begins."""
        with stored.serve_all():
            tree = self.functions.call("init", self.config)
        stacked = stack_lists(tree) if self.may_stack else None
        self.stacks = stacked is not None
        tree = tree if stacked is None else stacked
        first = {}
        for name, leaf in name_leaves(tree, "init").items():
            if "float" in str(getattr(leaf, "dtype", "")):
                first[name] = numpy.asarray(leaf)
                if leaf.dtype != numpy.float32:
                    raise Refused(f"init returned {name} as {leaf.dtype}; want float32", "init")
        if not first:
            raise Refused("init returned no parameters; want a dict of float32 arrays", "init")
        self.notes += (
            note for note in note_shared(name_leaves(tree, "init"), first) if note not in self.notes
        )
        self.form = map_leaves(tree, lambda name, leaf: TRAINED if name in first else leaf)
        self.shapes = {name: list(value.shape) for name, value in first.items()}
        self.gradient.arrange(self.shapes, self.sizes)
        return first

    def forget_parameters(self) -> None:
        """Does nothing: only init has the first values."""

    def fill_form(self, arrays: Arrays) -> Any:
        """Returns the tree with these parameters."""
        return map_leaves(self.form, arrays.get)

    def find_statistics(self, call: Callable[[], Any] | None) -> Arrays:
        return {}

    def constants(self) -> Arrays:
        leaves = name_leaves(self.form, "init").items()
        return {name: leaf for name, leaf in leaves if str(getattr(leaf, "dtype", "")) in TYPES}

    def list_frozen(self) -> dict[str, Stored]:
        if self.form is None:
            self.first_values()
        return {name: store_array(array) for name, array in self.constants().items()}

    def list_aliases(self) -> dict[str, str]:
        return {}

    def outline_export(self) -> Outline:
        return {}

    def note_dropped(self, call: Callable[[], tuple[Loss, Any]]) -> None:
        """Adds a note about arrays that no gradient reaches, such as running statistics.

        call computes a shard. Parameters of 0 block gradients too, so it also gets other ones.
        """

        def list_unreached() -> list[str]:
            gradients = self.name_gradients(call()[1]).items()
            return [name for name, x in gradients if numpy.size(x) and not numpy.any(x)]

        if not (unreached := list_unreached()):
            return
        tree, draw = self.parameters, numpy.random.default_rng(0)
        leaves = name_leaves(tree, "init")
        self.parameters = self.fill_form(
            {
                n: leaves[n] + draw.uniform(0, 0.1, s).astype("float32")
                for n, s in self.shapes.items()
            }
        )
        try:
            unreached = [name for name in list_unreached() if name in unreached]
        finally:
            self.parameters = tree
        more = f" and {len(unreached) - 1} more arrays" if unreached[1:] else ""
        text = (
            "gets no gradient, and is trained as a weight: decay shrinks it, and gradient cannot "
            "give it new values, as running statistics need; want constants outside of init, and "
            "a normalization without statistics"
        )
        self.notes += (("init", f"{name}{more} {text}") for name in unreached[:1])

    def bind(self, request: BindRequest, parameters: mmap.mmap) -> None:
        """Takes the memory with the parameters."""
        self.memory, self.hash_instead_of_mprotect = parameters, request["hash_instead_of_mprotect"]
        self.parameters = self.fill_form(cut(parameters, self.shapes, writable=False))

    def prepare_step(self) -> None:
        """Does nothing: the parameters are all that a shard needs."""

    def begin_shard(self, request: ShardRequest) -> None:
        """Prepares the gradient. clear: it is not 0."""
        if request["load"] and self.hash_instead_of_mprotect:
            drop_writes(self.memory)
        if request["clear"]:
            self.gradient.floats[:] = 0

    def abandon_shard(self) -> None:
        """Does nothing: a shard cannot change the parameters."""

    def collate(self, examples: list[Any]) -> Any:
        """Stacks the examples' arrays. Examples may be tuples or dicts of arrays."""
        first = examples[0]
        if isinstance(first, Mapping):
            return {key: numpy.stack([e[key] for e in examples]) for key in first}
        if isinstance(first, (tuple, list)):
            return tuple(numpy.stack(part) for part in zip(*examples, strict=True))
        return numpy.stack(examples)

    def select_batch(self, data: Any, indices: list[int]) -> Any:
        """Returns None: each example is read."""

    def call(self, batch: Any) -> tuple[Loss, Any]:
        answer = self.functions.call("gradient", self.parameters, batch)
        if not isinstance(answer, tuple) or len(answer) not in (2, 3):
            raise Refused(
                "gradient returned no pair; want (loss, gradients), or (loss, gradients, count)",
                "gradient",
            )
        loss = split_loss(answer[0], "gradient")
        return loss._replace(divisor=answer[2]) if len(answer) == 3 else loss, answer[1]

    def watch_spans(self, sizes: list[int], tell: Callable[[int], None]) -> None:
        """Does nothing: the whole gradient comes at once."""

    def name_gradients(self, tree: Any) -> Arrays:
        """Returns the gradient of each parameter, in their order."""
        stacked = stack_lists(tree, any_type=True) if self.stacks else None
        leaves = name_leaves(tree if stacked is None else stacked, "gradient").items()
        # JAX gives integers a gradient of the type float0, which has no bytes.
        found = {n: x for n, x in leaves if x is not None and getattr(x, "itemsize", None) != 0}
        if found.keys() != self.shapes.keys():
            raise Refused(
                f"gradient returned gradients of {list_names(found, self.shapes)}; "
                f"want {list_names(self.shapes, found)}",
                "gradient",
            )
        for name, shape in self.shapes.items():
            if numpy.shape(found[name]) != tuple(shape):
                raise Refused(
                    f"gradient returned {name} with the shape {numpy.shape(found[name])}; "
                    f"want {tuple(shape)}",
                    "gradient",
                )
        return {name: found[name] for name in self.shapes}

    def add_gradient(
        self, loss: Loss, tree: Any, early: bool, again: Callable[[], Any]
    ) -> ShardExtra:
        self.gradient.take_arrays(self.name_gradients(tree))
        return {}

    def checksum_gradient(self) -> int:
        return self.gradient.hash_vector()

    def evaluate(self, config: Any) -> Any:
        return self.functions.call("evaluate", self.parameters, config)

    def export(self, directory: str) -> None:
        self.functions.call("export", self.parameters, directory)

    def embed(self, function: str, argument: Any) -> Any:
        return numpy.asarray(self.functions.call(function, self.parameters, argument))


def note_shared(leaves: Arrays, trained: Arrays) -> list[tuple[str, str]]:
    """Names two parameters in one memory, which a loop of NumPy would update together."""
    arrays = [(n, x) for n, x in leaves.items() if n in trained and isinstance(x, numpy.ndarray)]
    arrays.sort(key=lambda named: named[1].ctypes.data)
    text = "which share their memory, and the job trains them apart; want one array, used twice"
    return [
        ("init", f"init returned {a} and {b}, {text}")
        for (a, x), (b, y) in itertools.pairwise(arrays)
        if numpy.shares_memory(x, y)
    ][:1]


def stack_lists(tree: Any, any_type: bool = False) -> Any:
    """Returns a dict of dicts of float32 arrays, or None if the tree cannot be read as one.

    A list of like arrays becomes one array then, on whose name and shape checkpoints depend.
    """

    def stack(node: Any) -> Any:
        if isinstance(node, Mapping):
            return {key: stack(child) for key, child in node.items()}
        array = numpy.asarray(node)
        if array.dtype != numpy.float32 and not (any_type and array.dtype.kind in "fiu"):
            raise ValueError(array.dtype)
        return array

    with contextlib.suppress(ValueError, TypeError):
        return stack(tree) if isinstance(tree, Mapping) else None
    return None


def list_names(arrays: Arrays, others: Arrays) -> str:
    """Names some arrays for an error, first those that others does not have."""
    shown = 8
    names = sorted(arrays, key=lambda name: name in others)
    more = f" and {len(names) - shown} more" if len(names) > shown else ""
    return ", ".join(names[:shown]) + more


def cut(
    memory: Any, shapes: Shapes, sizes: dict[str, int] | None = None, writable: bool = True
) -> Arrays:
    """Returns the arrays that lie one behind the other in memory. sizes include their padding."""
    flat, at, parts = numpy.frombuffer(memory, dtype=numpy.float32), 0, {}
    flat.flags.writeable &= writable
    for name, shape in shapes.items():
        parts[name] = flat[at : at + math.prod(shape)].reshape(shape)
        at += sizes[name] if sizes else math.prod(shape)
    return parts
