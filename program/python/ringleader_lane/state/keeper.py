"""The process that holds the state of a program with its own optimizer, whatever its library."""

from __future__ import annotations

import abc
import hashlib
import json
from collections.abc import Iterable
from typing import Any, NamedTuple, TypedDict

from ..core.errors import NotFinite, Refused
from ..core.functions import Functions
from ..core.memory import hash_memory
from ..core.messages import (
    Beginning,
    KeeperOptions,
    Proof,
    Published,
    Settings,
    ShardExtra,
    UpdateRequest,
)
from ..core.metrics import unpack_metrics
from ..core.tensorfile import OPTIMIZER, Stored, hash_file, read_file, write_file
from ..usercode.hidden import Survey, list_changes
from .carryover import Fork
from .trees import decode_tree, encode_tree, put_number

Place = dict[str, Any]  # what an ArrayTable needs to make an array again: its name, strides, device


class Tree(TypedDict, total=False):
    """The JSON of a state; see checkpoints/FORMAT.md. Only a whole state has the last fields."""

    job: str  # its digest
    settings: Settings
    constants: dict[str, str]  # SHA-256 of the tensors that the state lacks
    parts: Any  # of Keeper.describe_optimizer
    first: Any  # the optimizer's state before step 0, encoded, without its arrays
    optimizer: Any  # its present state, encoded
    trainer: Any  # what the hooks of a trainer remember; see trainers/hooks/checkpoints.py


class State(NamedTuple):
    """What a checkpoint has. Without a tree it has only some weights, or nothing."""

    tensors: dict[str, Stored]
    tree: Tree


def read_state(file: int | None) -> State:
    tensors, tree = ({}, "") if file is None else read_file(file)
    return State(tensors, json.loads(tree or "{}"))


class ArrayTable(abc.ABC):
    """The arrays of a tree, by name. An array that occurs twice is stored once."""

    def __init__(self, stored: dict[str, Stored] | None = None) -> None:
        self.stored = stored or {}
        self.entries: dict[int, tuple[Any, Place]] = {}  # by id; holds the array, and so its id
        self.loaded: dict[str, Any] = {}

    @abc.abstractmethod
    def store(self, path: str, array: Any) -> tuple[Stored, Place]:
        """Describes an array, and what else load needs to make it again."""

    @abc.abstractmethod
    def load(self, stored: Stored, place: Place) -> Any: ...

    def put(self, path: str, array: Any) -> Place:
        if id(array) not in self.entries:
            name = path if path not in self.stored else f"{path}#{len(self.stored)}"
            self.stored[name], place = self.store(path, array)
            self.entries[id(array)] = array, {"name": name, **place}
        return self.entries[id(array)][1]

    def get(self, entry: Place) -> Any:
        if entry["name"] not in self.loaded:
            self.loaded[entry["name"]] = self.load(self.stored[entry["name"]], entry)
        return self.loaded[entry["name"]]


class Keeper(abc.ABC):
    """Answers the worker's requests about the state."""

    hashes: dict[str, int]  # of the model's tensors, when they were published

    def __init__(self, functions: Functions, options: KeeperOptions) -> None:
        self.functions, self.file = functions, functions.module.__file__ or ""
        self.job, self.constants = options["job"], options["constants"]
        self.function = "update" if functions.has("update") else "optimizer"  # to blame
        self.fork = options["fork"]
        self.has_mean = False  # the GPU has computed the mean gradient of this update itself
        self.must_restart = False  # see Published
        self.notes: list[str] = []  # that the worker has not got yet
        self.settings: Settings = {}  # that the lanes need beside the tensors

    @abc.abstractmethod
    def publish(self, function: str) -> Settings:
        """Gives the lanes the model that a function has left. Sets hashes, returns the settings."""

    @abc.abstractmethod
    def read_hashes(self) -> dict[str, int]:
        """Hashes the model again."""

    @abc.abstractmethod
    def list_sizes(self) -> dict[str, int]:
        """Returns the elements of each tensor in the gradient."""

    @abc.abstractmethod
    def take_gradient(self, shards: list[ShardExtra]) -> None:
        """Reads the mean gradient, and what the shards with examples have sent."""

    @abc.abstractmethod
    def apply_gradient(self) -> float | None:
        """Calls the program's update. Returns its learning rate, if that is known."""

    @abc.abstractmethod
    def check_update(self, function: str) -> None:
        """Refuses the values that were published."""

    @abc.abstractmethod
    def list_model(self) -> dict[str, Stored]: ...

    @abc.abstractmethod
    def restore_model(self, state: State) -> None: ...

    @abc.abstractmethod
    def describe_beginning(self) -> Beginning:
        """Describes a model and an optimizer that have loaded no state."""

    @abc.abstractmethod
    def carry_over(self, state: State, fork: Fork) -> None:
        """Takes what the state of another job has learned."""

    @abc.abstractmethod
    def make_table(self, stored: dict[str, Stored] | None = None) -> ArrayTable: ...

    @abc.abstractmethod
    def describe_optimizer(self) -> Any:
        """Returns JSON that write_optimizer needs beside the state."""

    @abc.abstractmethod
    def read_optimizer(self) -> Any: ...

    @abc.abstractmethod
    def write_optimizer(self, state: Any, described: Any) -> None: ...

    @abc.abstractmethod
    def survey_program(self) -> Survey:
        """Looks at what update must not change."""

    @abc.abstractmethod
    def survey_optimizer(self) -> Survey:
        """Looks at what a new process must have too, after it has loaded the state."""

    def undo_modes(self) -> None:  # noqa: B027  only PyTorch has modes
        """Ends the eval mode of a model that was evaluated in this process."""

    def is_spoiled(self) -> bool:
        """Tells whether an evaluation has changed a part of the state that no survey covers."""
        return False

    def probe_updates(self) -> list[tuple[str, str]]:
        """Returns notes, each with its function. It makes calls that no step makes."""
        return []

    def list_monitors(self) -> list[str]:
        """Returns the numbers of a validation by which the job steps schedulers."""
        return []

    def hash_tables(self) -> list[int]:
        """Hashes what read_hashes leaves out."""
        return []

    def begin_survey(self, known: Iterable[Any]) -> Survey:
        survey = Survey(self.file, known)
        survey.add_all("the global variable ", vars(self.functions.module))
        return survey

    def begin(self, state: State) -> None:
        """Ends the start of a process whose optimizer is new: loads the state, and publishes it."""
        self.first = encode_tree(self.read_optimizer(), OPTIMIZER[:-1], put_number)
        self.beginning: Beginning = {} if self.job else self.describe_beginning()
        if state.tree and self.fork:
            fork = Fork(self.fork, self.functions.describe_epochs())
            self.carry_over(state, fork)
            self.notes += fork.list_notes()
        elif state.tree:
            self.restore(state)
        self.settings = self.publish("optimizer")

    def restore(self, state: State) -> None:
        tree = state.tree
        for name, digest in tree["constants"].items():
            if self.constants.get(name) != digest:
                raise Refused(
                    f"model gives {name} another first value than in the checkpoint's job, which "
                    "has never changed it; want the same value, or --start-from",
                    "model",
                )
        self.restore_model(state)
        self.write_optimizer(self.decode_optimizer(state)[1], tree["parts"])

    def decode_optimizer(self, state: State) -> tuple[Any, Any]:
        """Returns the optimizer's first state, without its arrays, and its present one."""
        first = decode_tree(state.tree["first"], lambda number: number)
        return first, decode_tree(state.tree["optimizer"], self.make_table(state.tensors).get)

    def take_notes(self) -> list[str]:
        notes, self.notes = self.notes, []
        return notes

    def describe(self) -> Published:
        """Returns what the worker must know of the published state."""
        return {
            "hash": self.combine(self.hashes),
            "summed": [{"name": name, "shape": [n]} for name, n in self.list_sizes().items()],
            "settings": self.settings,
        }

    def combine(self, hashes: dict[str, int]) -> int:
        text = json.dumps([[hashes[name] for name in self.hashes], self.settings])
        return int.from_bytes(hashlib.sha256(text.encode()).digest()[:8], "big")

    def hash_model(self) -> int:
        """Reads the model again. Returns the published hash, unless the model has changed."""
        return self.combine(self.read_hashes())

    def update(self, request: UpdateRequest) -> Published:
        """Applies the mean gradient. With check, the answer has a proof for a replay."""
        self.has_mean = request["has_mean"]
        self.take_gradient(request["shards"])
        self.functions.metrics = unpack_metrics(request["metrics"])
        before, settings = self.survey_program().found, self.settings
        loaded = self.survey_optimizer().found if request["check"] else {}
        rate = self.apply_gradient()
        self.refuse_changes(self.function, before)
        self.settings = self.publish(self.function)
        self.check_update(self.function)
        answer: Published = (
            {"hash": self.combine(self.hashes)} if self.settings == settings else self.describe()
        )
        if rate is not None and abs(rate) < float("inf"):
            answer["rate"] = rate
        if request["check"]:
            answer["proof"] = self.make_proof(loaded)
        if request["want"]:
            self.compare_proofs(request["want"], answer["proof"])
        return answer

    def refuse_changes(self, function: str, before: dict[str, str]) -> None:
        for path in list_changes(before, self.survey_program().found):
            raise Refused(
                f"{function} changes {path}, which the state does not have, so a worker that joins "
                "or resumes would lack it; want a buffer of the model, a part of what optimizer "
                "returns, or a value that follows from step",
                function,
            )

    def refuse_value(self, function: str, name: str) -> Refused:
        return NotFinite(
            f"{function} writes NaN or infinity to {name}; want finite numbers: lower the learning "
            "rate, or clip the gradient",
            function,
        )

    def collect_state(self, whole: bool) -> tuple[dict[str, Stored], Tree]:
        """Returns tensors and tree of the state. Unless it is whole, it lacks the optimizer."""
        model, table = self.list_model(), self.make_table()
        tree: Tree = {
            "job": self.job,
            "settings": self.settings,
            "constants": {n: digest for n, digest in self.constants.items() if n not in model},
        }
        if whole:
            tree["parts"], tree["first"] = self.describe_optimizer(), self.first
            tree["optimizer"] = encode_tree(self.read_optimizer(), OPTIMIZER[:-1], table.put)
        return {**model, **table.stored}, tree

    def dump(self, file: int, whole: bool) -> None:
        tensors, tree = self.collect_state(whole)
        write_file(file, tensors, json.dumps(tree))

    def hash_state(self) -> int:
        """Returns the hash of what a whole dump would write."""
        tensors, tree = self.collect_state(whole=True)
        return hash_file(tensors, json.dumps(tree))

    def make_proof(self, before: dict[str, str]) -> Proof:
        tensors, tree = self.collect_state(whole=True)
        state = {name: str(hash_memory(t.read())) for name, t in tensors.items()}
        state["its numbers"] = hashlib.sha256(json.dumps(tree).encode()).hexdigest()
        return {"state": state, "attributes": self.survey_optimizer().found, "before": before}

    def compare_proofs(self, old: Proof, new: Proof) -> None:
        """Refuses a program whose update has given this process another state than the old one.

        An attribute that differs is refused at once, since it may act only in some steps. A cache
        is no such attribute: it lacks entries.
        """
        differing = list_changes(old["state"], new["state"])
        attributes = list_changes(old["attributes"], new["attributes"])
        if not differing:
            both = old["attributes"].keys() & new["attributes"].keys()
            attributes = [a for a in attributes if a in both and not a.startswith("len(")]
        else:  # a flag that the first call of a process sets is equal afterwards
            attributes += list_changes(old["before"], new["before"])
        if attributes:
            raise Refused(
                f"optimizer keeps {attributes[0]} outside of state_dict(), so a worker that joins "
                "or resumes would get another result; want it in state_dict and load_state_dict",
                "optimizer",
            )
        if differing:
            raise Refused(
                f"{self.function} gives another result in a new process with the same state and "
                f"gradient, first in {differing[0]}; want no state outside of state_dict(), and the "
                "random numbers of torch, numpy and random instead of a generator of its own",
                self.function,
            )
