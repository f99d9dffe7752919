"""The look at a program before it trains: what it is, and whether its results can repeat."""

from __future__ import annotations

import hashlib
import mmap
import os
import sys
from typing import TYPE_CHECKING, Any, cast

from ..data.sample import sample_data
from ..data.streams import Stream
from ..runtime.channel import map_memory
from ..runtime.errors import Code, Refused, advise_step, refuse_global
from ..runtime.messages import (
    Constant,
    Description,
    InspectRequest,
    ShardAnswer,
    ShardRequest,
    Tensor,
)
from ..runtime.paths import list_read
from ..runtime.program import Program
from ..state.keeper import read_state
from ..state.keepers import open_keeper
from ..state.tensorfile import TYPES, Stored
from .fingerprint import checksum, checksum_globals, fingerprint
from .hidden import Survey, list_changes
from .imports import hash_package
from .notes import list_notes
from .trial import Trials, probe_program
from .variables import read_past_caches

if TYPE_CHECKING:
    from ..arrays.program import ArrayProgram
    from ..arrays.recipe import ArrayRecipe
    from ..torch.program import TorchProgram
    from ..torch.recipe import TorchRecipe


def inspect_program(program: Program, request: InspectRequest, file: int) -> Description:
    """Describes a program, and refuses one whose gradients depend on more than their arguments.

    The answer has a hash of what has to be equal on all workers, and of the first gradient:
    machines that compute other bits differ in it. The file gets the first parameters, unless the
    program has its own optimizer.
    """
    network, shards = program.network, request["shards"]
    inspect = inspect_recipe if program.has_recipe else inspect_plain
    answer, gradient = inspect(program, request, file)
    if request["advise"] and not program.is_sparse and network.function != "gradient":
        cast("TorchProgram | TorchRecipe", network).advise_sparse()
    if program.is_joint and shards:
        shards = inspect_encoder(program, shards)
    # A day without new examples has no shards.
    results, first_hash = check_gradients(program, shards, gradient) if shards else ([], "")
    answer |= {
        "aliases": network.list_aliases(),
        "outline": {**answer.get("outline", {}), **network.outline_export()},
        "imports": {
            name: {"hash": hash_package(name), "direct": False} for name in request["imports"]
        },
        "versions": f"python {sys.version.split()[0]} {network.describe_versions()}",
        "gradient": first_hash[:16],
        "extras": any("extra" in result for result in results),
        "evaluates": program.functions.has("evaluate"),
        "epochs": program.functions.uses_epochs(),
        "schedules": program.has_recipe and program.functions.has_schedule(),
        "embeddings": [] if program.functions.has_arrays() else list_embeddings(program),
        "exports": program.functions.has("export"),
        "embeds": program.functions.has("users") and program.functions.has("items"),
        "files": list_read(),
    }
    if request["advise"]:
        answer["imports"] = program.modules.list_imports(program.source)
        answer["notes"] = list_notes(program, request, shards, results) if shards else []
        answer["modules"] = {} if Code.is_project else program.modules.hash_modules(program.source)
    answer["imports"].update(program.modules.loose)
    if request["advise"] or request["sample"]:
        hashes = sample_data(program, request["batch"], request["sample"])
        answer["sample"] = " ".join(f"{examples}:{digest}" for examples, digest in hashes)
    if request["advise"] and program.functions.has_trainer():
        probe_validation(program, request["shards"][0])
    return answer


def probe_validation(program: Program, shard: ShardRequest) -> None:
    """Refuses a trainer whose validation changes the next gradient. That spoils this process."""
    adapter, step = program.functions.owner, program.functions.steps - 1
    trials, objections = Trials(program, {**shard, "step": step}), adapter.make_objections()
    if not adapter.has_validation_hooks():
        return
    with probe_program():
        before = checksum(trials.compute([shard["indices"]]).gradients)
        with trials.expose_faults(), cast("TorchRecipe", program.network).move_strays(trains=False):
            adapter.validate_briefly(step)
        if checksum(trials.compute([shard["indices"]]).gradients) != before:
            reason = "it changes what the next steps compute; want values that follow from the step"
            objections.add("validation", reason)
    objections.refuse()


def list_embeddings(program: Program) -> list[str]:
    from ..fork.growth import list_tables  # it imports PyTorch

    return list_tables(cast("TorchProgram | TorchRecipe", program.network).network)


def inspect_plain(program: Program, request: InspectRequest, file: int) -> tuple[Description, Any]:
    """Begins the inspection of a program that the worker updates. Also returns the gradient."""
    network = cast("ArrayProgram | TorchProgram", program.network)
    statistics = {}
    if shards := request["shards"]:
        statistics = network.find_statistics(lambda: program.call_network(shards[0]))
    elif request["statistics"]:
        statistics = network.find_statistics(None)
    first = {**statistics, **program.first_values()}
    tensors: list[Tensor] = [
        {"name": name, "shape": list(value.shape), "statistic": name in statistics}
        for name, value in first.items()
    ]
    os.ftruncate(file, sum(value.nbytes for value in first.values()))
    parameters = map_memory(os.dup(file), writable=True)
    for name in list(first):
        parameters.write(
            first.pop(name).ravel().view("uint8")
        )  # a large network has no room for more
    frozen = {name: t for name, t in network.list_frozen().items() if name not in statistics}
    answer: Description = {
        "tensors": tensors,
        "statistics": bool(statistics),
        "constants": describe_constants(frozen),
        "fingerprint": fingerprint_program(program, fingerprint(memoryview(parameters))),
    }
    gradient = mmap.mmap(-1, len(parameters), flags=mmap.MAP_PRIVATE)
    private = mmap.mmap(file, 0, access=mmap.ACCESS_COPY)
    network.bind({"tensors": tensors, "hash_instead_of_mprotect": True, "trains": True}, private)
    network.gradient.take_memory(gradient)
    return answer, memoryview(gradient)


def inspect_recipe(program: Program, request: InspectRequest, file: int) -> tuple[Description, Any]:
    """Is inspect_plain for a program with its own optimizer, which this process also holds."""
    network = cast("ArrayRecipe | TorchRecipe", program.network)
    first = program.first_values()
    hashes = {name: fingerprint(value) for name, value in first.items()}
    constants = describe_constants(network.list_frozen())
    answer: Description = {
        "constants": constants,
        "fingerprint": fingerprint_program(program, hashes),
    }
    program.begin_call(0, program.seed)
    keeper = open_keeper(
        network, {"job": "", "constants": {}, "fork": None}, None, read_state(None)
    )
    model = keeper.collect_state(whole=True)[0]  # refuses a state that cannot be stored
    answer["outline"] = {"beginning": keeper.beginning}
    if request["advise"]:
        network.notes += keeper.probe_updates()
    answer["monitors"] = keeper.list_monitors()
    answer["summed"] = summed = keeper.describe()["summed"]
    answer["tensors"] = [{"name": t["name"], "shape": model[t["name"]].shape} for t in summed]
    answer["model"] = [describe_tensor(name, t) for name, t in keeper.list_model().items()]
    if program.is_sparse:
        answer["tables"] = cast("TorchRecipe", network).list_trained_tables()
    answer["statistics"] = bool(getattr(network, "running", None))
    os.ftruncate(file, 4 * sum(t["shape"][0] for t in summed))
    network.gradient.map_file(os.dup(file))
    return answer, None


def inspect_encoder(program: Program, shards: list[ShardRequest]) -> list[ShardRequest]:
    """Checks the gradient through encode. Returns the request for the joint loss of the step."""
    encoded = {shard["shard"]: bytearray(program.encode(shard)) for shard in shards}
    parts = [encoded.get(shard, bytearray()) for shard in range(program.shards)]
    joint: ShardRequest = {**shards[0], "joint": True, "indices": [], "attached": parts}
    slices = program.add_gradient(joint, program.load_batch(joint))["attached"][2:]
    first: ShardRequest = {**shards[0], "attached": [bytearray(slices[shards[0]["shard"]])]}
    check_gradients(program, [first], None)
    return [joint]


def describe_tensor(name: str, t: Stored) -> Constant:
    return {"name": name, "dtype": TYPES[t.dtype][0], "shape": t.shape}


def describe_constants(tensors: dict[str, Stored]) -> list[Constant]:
    return [
        {**describe_tensor(name, t), "sha256": hashlib.sha256(t.read()).hexdigest()}
        for name, t in tensors.items()
    ]


def fingerprint_program(program: Program, first_values: Any) -> str:
    """Returns the hash that is part of the job's digest, so its input must never change."""
    sampled = program.data.hash_some()
    constants = {name: fingerprint(value) for name, value in program.network.constants().items()}
    return fingerprint([program.data_digest, len(program.data), sampled, constants, first_values])


def check_gradients(
    program: Program, shards: list[ShardRequest], gradient: Any
) -> tuple[list[ShardAnswer], str]:
    """Computes first gradients, the first one twice. Also returns a hash of its gradient and loss."""
    function = program.network.function
    shards = [*shards, shards[0]]
    batches = read_past_caches(program.module, function, program.load_batch, shards)
    variables = checksum_globals(program.module)
    results: list[ShardAnswer] = []
    found, first_hash = [], ""
    for shard, batch in zip(shards, batches, strict=True):
        result = program.add_gradient({**shard, "clear": True}, batch)
        parts = [result, program.network.checksum_gradient() if gradient is None else gradient]
        found.append(checksum(parts))
        first_hash = first_hash or fingerprint(parts)
        results.append(result)
    for name, value in checksum_globals(program.module).items():
        if value != variables.get(name):
            raise refuse_global(function, name)
    if found[0] != found[-1]:
        if not shards[0]["joint"]:
            blame_data(program, shards[0])
        raise Refused(
            f"{function} gives another gradient when it is called again with the same examples; "
            "want a result that depends only on the arguments, and on the random numbers of torch, "
            f"numpy and random; {advise_step(function)}",
            function,
        )
    return results, first_hash


def blame_data(program: Program, shard: ShardRequest) -> None:
    """Refuses a data set or a collate that gives another result the second time."""

    def read() -> tuple[int, int, dict[str, str]]:
        program.begin_call(shard["step"], shard["seed"] ^ 1)
        examples = program.data.read_shard(shard)
        survey = Survey(program.file, [])
        survey.add("data", getattr(program.data, "data", None), 0)
        values = getattr(examples.values, "arrays", examples.values)
        return checksum(values), checksum(program.collate(examples.values)), survey.found

    first, second = read(), read()
    function, gives = "collate", "collate gives another batch for the same examples"
    if first[0] != second[0] and isinstance(program.data, Stream):
        function, gives = "read", "read yields other examples when it reads a part again"
    elif first[0] != second[0]:
        function, gives = "dataset", "data[i] of the data set gives another example the second time"
    elif first[1] == second[1]:
        return
    changed = "".join(f", and changes {path}" for path in list_changes(first[2], second[2])[:1])
    raise Refused(
        f"{gives}{changed}; want no counter or generator of its own: the random numbers of torch, "
        "numpy.random and random are seeded for it",
        function,
    )
