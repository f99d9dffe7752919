"""The process that holds the state of a NumPy or JAX program with its own optimizer."""

from __future__ import annotations

import contextlib
import copy
import math
import os
import sys
from typing import Any

import numpy

from ..core.channel import map_memory
from ..core.errors import Refused
from ..core.messages import Beginning, KeeperOptions, Settings, ShardExtra
from ..core.probing import probe_program
from ..core.tensorfile import OPTIMIZER, TYPES, Stored, load_array, store_array
from ..state.carryover import Fork
from ..state.keeper import ArrayTable, Keeper, Place, State
from ..state.trees import refuse_value
from ..usercode.hidden import Survey
from .fork import carry_leaves, check_classes, check_degrees, list_classes, measure_degrees
from .program import Arrays, cut, list_names
from .pytrees import map_leaves, name_leaves
from .recipe import ArrayRecipe

UNUSED = (
    "optimizer has an update that leaves a gradient unused, and the job drops it: gradients do not "
    "add up over steps; to accumulate, raise what.shards"
)


class ArrayKeeper(Keeper):
    """The optimizer is a transformation as Optax has them: init(params) returns its state, and
    update(gradients, state, params) returns what is added to the parameters, and the next state.
    """

    def __init__(
        self, recipe: ArrayRecipe, options: KeeperOptions, memory: int | None, state: State
    ) -> None:
        super().__init__(recipe.functions, options)
        self.recipe, self.function, self.gradient = recipe, "optimizer", recipe.gradient
        first = recipe.first_values()
        self.arrays = self.place(first if state.tree else recipe.read_parameters(first, state))
        self.slots: Arrays = {}
        if memory is not None:
            os.ftruncate(memory, 4 * sum(recipe.sizes.values()))
            self.slots = cut(map_memory(memory, writable=True), recipe.shapes, recipe.sizes)
        self.optimizer = self.functions.call("optimizer", recipe.config)
        if not all(callable(getattr(self.optimizer, name, None)) for name in ("init", "update")):
            raise Refused(
                f"optimizer returned a {type(self.optimizer).__name__}; "
                "want an object with init and update, such as optax.adamw(0.001)",
                "optimizer",
            )
        self.state = self.optimizer.init(self.fill_trained(self.arrays))
        self.compute: Any = self.compute_update
        self.is_optax = type(self.optimizer).__module__.startswith("optax")
        if self.is_optax:
            self.compute = sys.modules["jax"].jit(self.compute_update)
        self.begin(state)

    def place(self, arrays: Arrays) -> Arrays:
        """Returns copies on the device."""
        return {name: self.gradient.xp.array(value) for name, value in arrays.items()}

    def fill_trained(self, arrays: Arrays) -> Any:
        """Returns the tree of the parameters, with None for the leaves that are not trained."""
        return map_leaves(self.recipe.form, lambda name, _: arrays.get(name))

    def restore_model(self, state: State) -> None:
        self.arrays = self.place(self.recipe.read_parameters(self.arrays, state))

    def describe_beginning(self) -> Beginning:
        return {"classes": dict(list_classes(self.state)), "degrees": self.measure_degrees()}

    def measure_degrees(self) -> dict[str, int]:
        """Only Optax' updates are pure. Any other must get no call that a step does not make."""
        with contextlib.redirect_stdout(None):
            return measure_degrees(self.optimizer, self.fill_small) if self.is_optax else {}

    def fill_small(self, value: float) -> Any:
        """Returns a tree like that of the parameters, with one element in each leaf."""
        shapes = self.recipe.shapes.items()
        return self.fill_trained({n: numpy.full([1] * len(s), value, "f4") for n, s in shapes})

    def probe_updates(self) -> list[tuple[str, str]]:
        def update(state: Any, gradient: float) -> Any:
            own = copy.deepcopy(state)  # an update may write to it
            return self.optimizer.update(self.fill_small(gradient), own, self.fill_small(1))

        def is_same(*answers: Any) -> bool:
            leaves = (name_leaves(answer, "optimizer").values() for answer in answers)
            return all(numpy.array_equal(a, b) for a, b in zip(*leaves, strict=True))

        with probe_program():
            # A warm-up may begin with the rate 0, so the first step proves nothing.
            state = update(self.optimizer.init(self.fill_small(1)), 1)[1]
            for _ in range(2):
                if is_same(answer := update(state, 1), update(state, -2)):
                    return [("optimizer", UNUSED)]
                state = answer[1]
        return []

    def carry_over(self, state: State, fork: Fork) -> None:
        shapes = self.recipe.shapes
        for name, t in state.tensors.items():
            if not name.startswith(OPTIMIZER) and shapes.get(name) != t.shape:
                here = f"{name} as {shapes[name]}" if name in shapes else f"no {name}"
                cause = f"returned {here}, and the source has {t.shape}"
                raise Refused(f"init {cause}; want the parameters of the source", "init")
        new = (name for name in shapes if name not in state.tensors)
        fork.note("the source lacks {}; the fork begins with the first values", new)
        check_classes(self.state, fork)
        check_degrees(self.measure_degrees(), fork)
        self.restore_model(state)
        first, now = self.decode_optimizer(state)
        names = {*shapes, *state.tensors}
        self.write_optimizer(carry_leaves(now, first, self.read_optimizer(), names, fork), None)

    def make_table(self, stored: dict[str, Stored] | None = None) -> ArrayTable:
        return LeafTable(stored)

    def describe_optimizer(self) -> Any:
        return list(name_leaves(self.state, "optimizer"))

    def read_optimizer(self) -> Any:
        leaves = name_leaves(self.state, "optimizer").items()
        return {n: sys.modules["jax"].random.key_data(x) if is_key(x) else x for n, x in leaves}

    def write_optimizer(self, state: Any, described: Any) -> None:
        own = name_leaves(self.state, "optimizer")
        if own.keys() != state.keys():
            raise Refused(
                f"optimizer begins with the state {list_names(own, state)}, and the checkpoint has "
                f"{list_names(state, own)}; want a state that keeps its form",
                "optimizer",
            )

        def restore(name: str, first: Any) -> Any:
            if not is_key(first):
                return state[name]
            random = sys.modules["jax"].random
            return random.wrap_key_data(state[name], impl=random.key_impl(first))

        self.state = map_leaves(self.state, restore)

    def list_model(self) -> dict[str, Stored]:
        return {name: store_array(array) for name, array in self.arrays.items()}

    def list_sizes(self) -> dict[str, int]:
        return self.recipe.sizes

    def read_hashes(self) -> dict[str, int]:
        return {n: self.gradient.hash_array(x) for n, x in (self.slots or self.arrays).items()}

    def publish(self, function: str) -> Settings:
        for name, slot in self.slots.items():
            slot[...] = self.arrays[name]
        self.recipe.parameters = self.recipe.fill_form(self.arrays)
        self.hashes = self.read_hashes()
        return {}

    def take_gradient(self, shards: list[ShardExtra]) -> None:
        views = cut(self.gradient.floats, self.recipe.shapes, self.recipe.sizes)
        self.mean = self.place(views)  # the optimizer may keep it

    def compute_update(self, arrays: Arrays, state: Any, mean: Arrays) -> tuple[Arrays, Any]:
        answer = self.optimizer.update(self.fill_trained(mean), state, self.fill_trained(arrays))
        if not isinstance(answer, tuple) or len(answer) != 2:
            raise Refused(
                "optimizer has an update that returns no pair; want (updates, state)", "optimizer"
            )
        updates = name_leaves(answer[0], "optimizer")
        return {n: (x + updates[n]).astype("float32") for n, x in arrays.items()}, answer[1]

    def apply_gradient(self) -> float | None:
        arrays, self.state = self.compute(self.arrays, self.state, self.mean)
        self.arrays, self.mean = {name: arrays[name] for name in self.arrays}, {}  # JAX sorts them
        return None

    def check_update(self, function: str) -> None:
        for name, array in (self.slots or self.arrays).items():
            if array.size and not math.isfinite(abs(array).max()):
                raise self.refuse_value(function, name)

    def survey_program(self) -> Survey:
        return self.begin_survey([])

    def survey_optimizer(self) -> Survey:
        survey = Survey(self.file, [])
        survey.add(type(self.optimizer).__name__, self.optimizer, 0)
        return survey


def is_key(leaf: Any) -> bool:
    """Tells whether a leaf is a key of jax.random."""
    return str(getattr(leaf, "dtype", "")).startswith("key<")


class LeafTable(ArrayTable):
    """The arrays of an optimizer's state. Each keeps its library."""

    def put(self, path: str, array: Any) -> Place:
        self.entries.clear()  # whether two leaves are one object depends on the process
        return super().put(path, array)

    def store(self, path: str, array: Any) -> tuple[Stored, Place]:
        if str(array.dtype) not in TYPES:
            raise refuse_value(path, f"an array of {array.dtype}")
        return store_array(array), {} if isinstance(array, numpy.ndarray) else {"jax": True}

    def load(self, stored: Stored, place: Place) -> Any:
        array = load_array(stored)
        return sys.modules["jax"].numpy.asarray(array) if "jax" in place else array
