"""Gradients of examples that no step has in this form. They reach neither the worker nor a state."""

from __future__ import annotations

import contextlib
import pickle
import random
import sys
from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING, Any, NamedTuple, cast

import numpy

from ..core.functions import Loss, read_number
from ..core.messages import ShardRequest
from ..core.sketches import Sketches
from ..data.columns import Columns, join_columns

if TYPE_CHECKING:
    from ..arrays.program import ArrayProgram
    from ..runtime.program import Program

JITTERED_ZERO = 1e-5  # standard deviation that a jitter gives a tensor of zeros


class Trial(NamedTuple):
    gradients: dict[str, Any]  # flat arrays of NumPy; a parameter without a gradient has none
    divisor: float  # the count
    is_coarse: bool  # numbers of less than 32 bits may have been used
    is_random: bool  # collate or the loss has drawn random numbers
    samples: dict[str, Any]  # elements of the gradients, also if these are sketches


def read_generators() -> bytes:
    states = [random.getstate(), numpy.random.get_state()]
    if torch := sys.modules.get("torch"):
        on_gpu = [torch.cuda.get_rng_state()] if torch.cuda.is_initialized() else []
        states += (state.cpu().numpy() for state in (torch.get_rng_state(), *on_gpu))
    return pickle.dumps(states)


class Trials:
    """Computes gradients of some examples of one shard."""

    def __init__(self, program: Program, shard: ShardRequest, sketches: bool = False) -> None:
        """sketches: a large gradient is reduced as soon as it is complete."""
        self.program, self.shard, self.sketches = program, shard, sketches
        self.has_arrays = program.functions.has_arrays()
        self.scale = 1.0  # of PyTorch's loss; see jitter

    def read_examples(self, pieces: list[list[int]]) -> list[Any] | Columns:
        """Equal pieces get equal examples, also from a data set that augments them."""
        read: list[Any] = []
        for indices in pieces:
            self.program.begin_call(self.shard["step"], self.shard["seed"] ^ 1)
            read.append(self.program.data.read_shard({**self.shard, "indices": indices}).values)
        if isinstance(read[0], Columns):
            return join_columns(read)
        return [example for piece in read for example in piece]

    def compute(self, *batches: list[list[int]]) -> Trial:
        """Each batch is a list of pieces. Only a program with encode takes several batches."""
        program, examples = self.program, list(map(self.read_examples, batches))
        count = sum(map(len, examples))
        program.begin_call(self.shard["step"], self.shard["seed"])
        generators = read_generators()
        sketches = Sketches() if self.sketches else None
        collated = list(map(program.collate, examples))
        loss, gradients, is_coarse = self.differentiate(collated, sketches)
        if sketches:
            for name, gradient in gradients.items():
                if gradient is not None:
                    sketches.add(name, gradient)
            gradients = {name: sketches.folded[name] for name in gradients}
        has_key = "key" in program.functions.wanted.get(program.network.function, ())
        return Trial(
            gradients,
            count if loss.divisor is None else read_number(loss.divisor, "the count", "loss"),
            is_coarse,
            has_key or read_generators() != generators,
            sketches.samples if sketches else gradients,
        )

    def differentiate(
        self, batches: list[Any], sketches: Sketches | None
    ) -> tuple[Loss, dict[str, Any], bool]:
        if not self.has_arrays:
            from ..torch.trial import differentiate

            return differentiate(cast(Any, self.program.network), batches, self.scale, sketches)
        network = cast("ArrayProgram", self.program.network)
        loss, tree = network.call(batches[0])
        named = network.name_gradients(tree).items()
        # A compiled function does not show its types.
        return loss, {n: numpy.array(x, "f4").ravel() for n, x in named}, "jax" in sys.modules

    @contextlib.contextmanager
    def expose_faults(self) -> Iterator[None]:
        """Turns off what rightly depends on the batch, and fills parameters that are all 0."""
        if not self.has_arrays:
            from ..torch.trial import expose_faults

            with expose_faults(cast(Any, self.program.network).network):
                yield
            return
        draw = numpy.random.default_rng(0)

        def fill(leaf: Any) -> Any:
            if numpy.any(numpy.asarray(leaf)):
                return leaf
            return draw.normal(0, 0.1, numpy.shape(leaf)).astype("float32")

        with self.replace_arrays(fill):
            yield

    @contextlib.contextmanager
    def jitter(self, bits: int) -> Iterator[None]:
        """Flips some of the last bits of each parameter, which gives all sums other rounding errors.

        A tensor of zeros gets small random values. PyTorch's loss is scaled a little too, for the
        parts of a backward pass that read no parameter.
        """
        if not self.has_arrays:
            from ..torch.trial import jitter_parameters

            with jitter_parameters(cast(Any, self.program.network), bits, JITTERED_ZERO):
                self.scale = 1 + bits * 2.0**-20
                try:
                    yield
                finally:
                    self.scale = 1.0
            return
        draw = numpy.random.default_rng(bits)

        def flip(leaf: Any) -> Any:
            values = numpy.array(leaf, "float32")
            if values.any():
                values.view("int32")[...] ^= bits
            else:
                values[...] = draw.normal(0, JITTERED_ZERO, values.shape)
            return values

        with self.replace_arrays(flip):
            yield

    @contextlib.contextmanager
    def replace_arrays(self, change: Callable[[Any], Any]) -> Iterator[None]:
        """Gives a program of NumPy or JAX changed parameters for a while."""
        from ..arrays.pytrees import map_leaves

        network = cast("ArrayProgram", self.program.network)
        tree = network.parameters
        network.parameters = map_leaves(tree, lambda n, x: change(x) if n in network.shapes else x)
        try:
            yield
        finally:
            network.parameters = tree
