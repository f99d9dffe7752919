"""An opened program: the user's functions, data set and network."""

from __future__ import annotations

import functools
import json
import linecache
import pickle
import struct
import sys
import time
import types
from collections.abc import Callable, Iterable
from numbers import Number
from typing import TYPE_CHECKING, Any

from .channel import map_memory
from .errors import MODULE, ExampleError, Refused, refuse_global, refuse_state
from .fingerprint import checksum
from .forks import offer_to_children
from .functions import Functions, Loss, read_number
from .messages import Evaluated, Notice, OpenRequest, ShardAnswer, ShardRequest
from .modules import Modules, add_to_path
from .seeds import save_generators, seed_imports, seed_libraries
from .withheld import watch_environment

if TYPE_CHECKING:
    from .arrayrecipe import ArrayRecipe
    from .arrays import ArrayProgram
    from .sequences import Sequences
    from .torchprogram import TorchProgram
    from .torchrecipe import TorchRecipe

    Network = ArrayProgram | ArrayRecipe | TorchProgram | TorchRecipe

# The test of an abstract class is slow, and each shard repeats it for each global.
is_number: Callable[[type], bool] = functools.cache(lambda kind: issubclass(kind, Number))

PROGRESS_INTERVAL = 0.05  # seconds between two notices that examples arrive


class Program:
    """What the worker asks of a program."""

    def __init__(self, request: OpenRequest, files: Iterable[int]) -> None:
        """Opens the data set. files has the sequences of a data set of Ringleader, if it has one."""
        self.tell: Callable[[Notice], None] = lambda _: None  # sends a message before the answer
        self.next_notice = 0.0  # the time from which on the worker is told that examples arrive
        self.global_numbers: dict[str, Number] | None = None  # after the lane's last shard
        self.file: str = request["file"]
        self.device: str = request["device"]
        self.config = request["config"]
        self.seed: int = request["seed"]
        self.has_recipe: bool = request["recipe"]  # the program has its own optimizer
        self.has_extras: bool | None = (
            None  # the worker takes them from shards; None: not known yet
        )
        self.sequences = [read_sequences(file) for file in files]
        self.data_digest = request.get("data", "")
        if self.sequences:
            self.config = {"items": request["items"], **self.config}
        self.withheld = watch_environment(request["withheld"], self.file)
        offer_to_children(self.file, request["source"])
        self.source: str = request["source"]
        add_to_path(self.file, request["project"])
        self.modules = Modules(self.file, request["files"])
        with seed_imports(self.seed):
            self.module = run_file(self.file, request["source"])
            self.functions = Functions(self.module, self.seed)
            self.check_functions()
            self.restore_generators = save_generators(self.seed)
            self.data = self.open_data()

    def open_network(self, steps: int) -> None:
        """Ends the opening. steps are those of the job, which may follow from the data set."""
        self.functions.steps = steps
        with seed_imports(self.seed):
            self.network: Network = choose_network(self)(self.functions, self.config, self.device)

    def check_functions(self) -> None:
        computes = ["init", "gradient"] if hasattr(self.module, "gradient") else ["model", "loss"]
        for name in ["dataset", *computes]:
            if not self.functions.has(name):
                raise Refused(
                    f"has no function {name}; "
                    "want dataset, model and loss, or dataset, init and gradient"
                )
        if self.has_recipe and not self.functions.has("optimizer"):
            raise Refused(
                "has no function optimizer; want one, because what.optimizer.name is program"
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

    def begin_call(self, step: int, seed: int) -> None:
        """Sets what the next functions get as step and key, and their random numbers."""
        self.functions.step, self.functions.seed = step, seed
        seed_libraries(seed)

    def first_values(self) -> dict[str, Any]:
        """Returns the parameters with which the training begins."""
        self.begin_call(0, self.seed)  # a fork gives the module random a seed of its own
        return self.network.first_values()

    def watch_compiler(self) -> None:
        if watch := getattr(sys.modules.get("torch._dynamo"), "on_compile_start", None):
            watch(lambda *_: self.tell({"compiling": True}))

    def read_examples(self, indices: list[int]) -> list[Any]:
        """Reads examples. The worker looks for this name in the trace of a process that hangs."""
        if not hasattr(self.data, "__getitems__"):
            return [self.read_example(i) for i in indices]
        try:
            examples: list[Any] = self.data.__getitems__(indices)
        except Exception as error:
            for i in indices:  # one of them may fail alone too
                self.read_example(i)
            raise ExampleError(indices, error) from error
        return examples

    def read_example(self, index: int) -> Any:
        try:
            example = self.data[index]
        except Exception as error:
            raise ExampleError([index], error) from error
        if time.monotonic() > self.next_notice:
            self.tell({"reading": True})
            self.next_notice = time.monotonic() + PROGRESS_INTERVAL
        return example

    def collate(self, examples: list[Any]) -> Any:
        if self.functions.has("collate"):
            return self.functions.call("collate", examples)
        return self.network.collate(examples)

    def read_batch(self, request: ShardRequest) -> Any:
        # Data and model have numbers of their own, so that data may be read ahead.
        self.begin_call(request["step"], request["seed"] ^ 1)
        return self.collate(self.read_examples(request["indices"]))

    def write_batch(self, request: ShardRequest, file: int) -> None:
        """Reads a batch ahead, for another copy of this process."""
        with open(file, "wb") as out:
            pickle.dump(self.read_batch(request), out, pickle.HIGHEST_PROTOCOL)
        self.check_numbers()

    def call_network(self, request: ShardRequest, file: int | None = None) -> tuple[Loss, Any]:
        """Returns the loss of a shard, and the gradients of a program that computes them itself.

        file has the batch, if write_batch has read it.
        """
        batch = self.read_batch(request) if file is None else pickle.loads(map_memory(file, False))
        self.begin_call(request["step"], request["seed"])
        return self.network.call(batch)

    def compute_loss(self, request: ShardRequest) -> Loss:
        loss = self.call_network(request)[0]
        return loss._replace(total=read_number(loss.total, "the loss", self.network.function))

    def add_gradient(self, request: ShardRequest, file: int | None = None) -> ShardAnswer:
        """Adds the gradient of some examples to the worker's memory."""
        network, repeated = self.network, request["repeated"]
        network.begin_shard(request)
        try:
            loss, gradients = self.call_network(request, file)
            # The worker may overwrite spans that it knows, before they are in the checksum.
            early = request["early"] and not repeated
            extra = network.add_gradient(loss, gradients, early, lambda: self.call_network(request))
        except BaseException:
            network.abandon_shard()
            raise
        self.check_numbers()
        result: ShardAnswer = {
            "loss": float_bits(read_number(loss.total, "the loss", network.function)),
            "count": len(request["indices"]) if loss.divisor is None else self.check_count(loss),
        }
        if loss.sums is not None:
            self.check_sums()
            extra["sums"] = {name: float_bits(value) for name, value in loss.sums.items()}
        if loss.sums is not None or self.has_recipe:
            result["extra"] = json.dumps({"examples": len(request["indices"]), **extra})
        if repeated:
            result["checksum"] = checksum([result, network.checksum_gradient()])
            if request["want"] not in (None, result["checksum"]):
                raise refuse_state(network.function)
        return result

    def check_count(self, loss: Loss) -> int:
        """Returns a count as an int. Counts are summed exactly, and a rounded one would be wrong."""
        function = self.network.function
        value = read_number(loss.divisor, "the count", function)
        if value < 0 or not value.is_integer():
            raise Refused(
                f"{function} returned the count {value:g}; want a whole number from 0 on, such as "
                "the number of tokens; with weights, count the examples",
                function,
            )
        return int(value)

    def check_sums(self) -> None:
        if self.has_extras is False:
            raise Refused(
                f"{self.network.function} returned named sums, and none in the first step; "
                "want a dict in each step, whose names may change",
                self.network.function,
            )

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

    def evaluate(self, step: int) -> Evaluated:
        """Returns the numbers of the program's evaluate."""
        self.begin_call(step, self.seed)
        # With other numbers than dataset had, a random split would hold out trained examples.
        self.restore_generators()
        numbers = self.network.evaluate(self.config)
        if not isinstance(numbers, dict):
            numbers = {"score": numbers}
        values = {str(name): read_number(v, name, "evaluate") for name, v in numbers.items()}
        return {"numbers": [{"name": n, "bits": float_bits(v)} for n, v in values.items()]}


def choose_network(program: Program) -> Callable[[Functions, Any, str], Network]:
    """Returns the class of a program's network. Only that one's library is imported."""
    if hasattr(program.module, "gradient"):
        from . import arrayrecipe, arrays

        return arrayrecipe.ArrayRecipe if program.has_recipe else arrays.ArrayProgram
    from . import torchprogram, torchrecipe

    return torchrecipe.TorchRecipe if program.has_recipe else torchprogram.TorchProgram


def float_bits(value: float) -> int:
    """Returns the bits of a float64. JSON has no NaN."""
    bits: int = struct.unpack("<Q", struct.pack("<d", value))[0]
    return bits


def read_sequences(file: int) -> Sequences:
    from .sequences import Sequences

    return Sequences(map_memory(file, writable=False))


def run_file(file: str, source: str) -> types.ModuleType:
    """Runs the text of a program as a module. Tracebacks show its lines.

    Like a script, it may parse its arguments.
    """
    sys.argv = [file]
    module = types.ModuleType(MODULE)
    module.__file__ = file
    sys.modules[MODULE] = module
    linecache.cache[file] = (len(source), None, source.splitlines(keepends=True), file)
    exec(compile(source, file, "exec"), module.__dict__)
    return module
