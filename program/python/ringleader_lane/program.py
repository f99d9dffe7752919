"""An opened program: the user's functions, data set and network."""

from __future__ import annotations

import functools
import inspect
import linecache
import math
import os
import struct
import sys
import types
from collections.abc import Callable
from numbers import Number
from typing import TYPE_CHECKING, Any

from .channel import Message, map_memory
from .errors import MODULE, Refused, refuse_global, refuse_state
from .fingerprint import checksum
from .seeds import save_generators, seed_imports, seed_libraries

if TYPE_CHECKING:
    from .arrays import ArrayProgram
    from .sequences import Sequences
    from .torchprogram import TorchProgram

# The test of an abstract class is slow, and each shard repeats it for each global.
is_number: Callable[[type], bool] = functools.cache(lambda kind: issubclass(kind, Number))


class Program:
    """What the worker asks of a program."""

    def __init__(self, request: Message, files: list[int]) -> None:
        """files has the memory with the sequences of a data set of Ringleader, if there is one."""
        self.process = 0  # the lane's; set after the fork, like tell
        self.tell: Callable[[Message], None]  # sends a message before the answer
        self.global_numbers: dict[str, Number] | None = None  # after the lane's last shard
        self.file: str = request["file"]
        self.device: str = request["device"]
        self.config = request["config"]
        self.seed: int = request["seed"]
        self.sequences = [read_sequences(file) for file in files]
        self.data_digest = request.get("data", "")
        if files:
            self.config = {"items": request["items"], **self.config}
        with seed_imports(request["seed"]):
            self.module = run_file(self.file, request["source"])
            self.check_functions()
            self.restore_generators = save_generators(request["seed"])
            self.data = self.open_data()
            seed_libraries(request["seed"])
            self.network = self.open_network()
        self.collate = getattr(self.module, "collate", self.network.collate)
        self.takes_step = takes_step(getattr(self.module, self.network.function))

    def check_functions(self) -> None:
        computes = ["init", "gradient"] if hasattr(self.module, "gradient") else ["model", "loss"]
        for name in ["dataset", *computes]:
            if not callable(getattr(self.module, name, None)):
                raise Refused(
                    f"has no function {name}; "
                    "want dataset, model and loss, or dataset, init and gradient"
                )

    def open_data(self) -> Any:
        data = self.module.dataset(self.config, *self.sequences)
        if not hasattr(data, "__len__") or not hasattr(data, "__getitem__"):
            raise Refused(
                f"dataset returned a {type(data).__name__}; want an object with len(data) and data[i]",
                "dataset",
            )
        if len(data) == 0:
            raise Refused("dataset returned no examples", "dataset")
        return data

    def open_network(self) -> ArrayProgram | TorchProgram:
        if hasattr(self.module, "gradient"):
            from .arrays import ArrayProgram

            return ArrayProgram(self.module, self.config)
        from .torchprogram import TorchProgram

        return TorchProgram(self.module, self.config, self.device)

    def first_values(self) -> dict[str, Any]:
        """Returns the parameters with which the training begins."""
        seed_libraries(self.seed)  # a fork gives the module random a seed of its own
        return self.network.first_values()

    def bind(self, request: Message, files: list[int]) -> None:
        """Maps the worker's parameters, and its gradient if there is a second file."""
        shapes = {tensor["name"]: tensor["shape"] for tensor in request["tensors"]}
        if self.network.function == "gradient":
            self.first_values()  # init may set globals, and only the inspection has called it
        writable = [map_memory(file, writable=True) for file in files[1:]]
        self.network.bind(shapes, map_memory(files[0], writable=False), *writable)
        if writable:
            self.network.watch_spans(request["spans"], lambda span: self.tell({"span": span}))
        if watch := getattr(sys.modules.get("torch._dynamo"), "on_compile_start", None):
            watch(lambda *_: self.tell({"compiling": True}))

    def read_examples(self, indices: list[int]) -> list[Any]:
        if hasattr(self.data, "__getitems__"):
            examples: list[Any] = self.data.__getitems__(indices)
            return examples
        return [self.data[i] for i in indices]

    def call_network(self, request: Message) -> Any:
        """Returns what the program's loss or gradient returns for the examples of a shard."""
        # Data and model have numbers of their own, so that data may be read ahead.
        seed_libraries(request["seed"] ^ 1)
        batch = self.collate(self.read_examples(request["indices"]))
        seed_libraries(request["seed"])
        keywords = {"step": request["step"]} if self.takes_step else {}
        answer = self.network.call(batch, **keywords)
        if os.getpid() != self.process:
            os._exit(0)  # a copy that the program has made of itself
        return answer

    def add_gradient(self, request: Message) -> Message:
        """Adds the gradient of some examples to the worker's memory."""
        self.network.begin_shard(request["load"], request["clear"])
        answer, repeated = self.call_network(request), request["repeated"]
        # The worker may overwrite spans that it knows, before they are in the checksum.
        loss, count = self.network.add_gradient(answer, request["early"] and not repeated)
        self.check_numbers()
        (bits,) = struct.unpack("<Q", struct.pack("<d", loss))
        count = len(request["indices"]) if count is None else self.check_count(count)
        result = {"loss": bits, "count": count}
        if repeated:
            result["checksum"] = checksum([result, self.network.gradients])
            if request["want"] not in (None, result["checksum"]):
                raise refuse_state(self.network.function)
        return result

    def check_count(self, count: Any) -> int:
        """Returns a count as an int. Counts are summed exactly, and a rounded one would be wrong."""
        function, value = self.network.function, float(count)
        if value < 0 or not value.is_integer():
            raise Refused(
                f"{function} returned the count {value:g}; want a whole number from 0 on, such as "
                "the number of tokens; with weights, count the examples",
                function,
            )
        return int(count)

    def check_numbers(self) -> None:
        """Refuses a global number that has changed since the shard before, such as a counter.

        The inspection compares all globals, but sees only the first step.
        """
        now = {name: v for name, v in vars(self.module).items() if is_number(type(v))}
        before = now if self.global_numbers is None else self.global_numbers
        self.global_numbers = now
        for name, value in now.items():
            old = before.get(name)
            if old is not value and old != value and not name.startswith("__"):
                raise refuse_global(self.network.function, name)

    def evaluate(self) -> Message:
        """Returns the numbers of the program's evaluate."""
        # With other numbers than dataset had, a random split would hold out trained examples.
        self.restore_generators()
        numbers = self.network.evaluate(self.config)
        if not isinstance(numbers, dict):
            numbers = {"score": numbers}
        values = {str(name): float(value) for name, value in numbers.items()}
        for name, value in values.items():
            if not math.isfinite(value):
                raise Refused(
                    f"evaluate returned {name} as {value}; want a finite number", "evaluate"
                )
        return {"numbers": [{"name": name, "value": value} for name, value in values.items()]}

    def embed_users(self, histories: int, vectors: int) -> Message:
        """Writes the vectors of the users with these histories to a file."""
        return self.write_vectors("users", list(read_sequences(histories)), vectors)

    def embed_items(self, first: int, end: int, vectors: int) -> Message:
        """Writes the vectors of some items to a file."""
        import numpy

        return self.write_vectors("items", numpy.arange(first, end), vectors)

    def write_vectors(self, function: str, argument: Any, file: int) -> Message:
        """Writes the vectors that a function of the program returns, with unit length."""
        import numpy

        seed_libraries(0)
        vectors = self.network.embed(function, argument)
        if vectors.ndim != 2 or len(vectors) != len(argument):
            raise Refused(
                f"{function} returned the shape {list(vectors.shape)}; want a row for each of the {len(argument)} {function}",
                function,
            )
        lengths = numpy.sqrt(numpy.square(vectors, dtype=numpy.float64).sum(axis=1, keepdims=True))
        unit = (vectors / numpy.maximum(lengths, 1e-30)).astype(numpy.float32)
        with open(file, "wb") as out:
            out.write(unit.tobytes())
        return {}


def takes_step(function: Callable[..., Any]) -> bool:
    """Tells whether loss or gradient has a parameter named step after its first two."""
    try:
        return "step" in list(inspect.signature(function).parameters)[2:]
    except ValueError:  # a compiled function may have no signature
        return False


def read_sequences(file: int) -> Sequences:
    from .sequences import Sequences

    return Sequences(map_memory(file, writable=False))


def run_file(file: str, source: str) -> types.ModuleType:
    """Runs the text of a program as a module. Tracebacks show its lines.

    Like a script, it may parse its arguments and import the modules beside it. They come last in
    the search, so that a neighbour named numpy.py hides nothing.
    """
    sys.argv = [file]
    sys.path.append(os.path.dirname(file))
    module = types.ModuleType(MODULE)
    module.__file__ = file
    sys.modules[MODULE] = module
    linecache.cache[file] = (len(source), None, source.splitlines(keepends=True), file)
    exec(compile(source, file, "exec"), module.__dict__)
    return module
