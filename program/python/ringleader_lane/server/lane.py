"""The requests that a copy of the program's process answers. Each method is one request."""

from __future__ import annotations

import ctypes
from typing import TYPE_CHECKING, Any, cast

import numpy

from ..checks.inspection import inspect_program
from ..checks.shards import Shards
from ..core.debugging import skip_breakpoints
from ..core.errors import Refused
from ..core.fingerprint import checksum
from ..core.gpu import refuse_shortage
from ..core.memory import map_parameters, release_memory
from ..core.messages import (
    BindRequest,
    ConstantsRequest,
    Description,
    DryRun,
    DryRunRequest,
    DumpRequest,
    Empty,
    Encoded,
    Evaluated,
    EvaluateRequest,
    ExportRequest,
    InspectRequest,
    ItemsRequest,
    Outline,
    Published,
    ReadAnswer,
    ReadRequest,
    RowsRequest,
    ShardAnswer,
    ShardRequest,
    ShardsAnswer,
    ShardsRequest,
    StartRequest,
    UpdateRequest,
)
from ..core.objections import take_objections
from ..core.replaymessages import ExaminedExamples, ExamineExamplesRequest, Omissions
from ..core.seeds import seed_libraries
from ..core.streammessages import Recounted, RecountRequest, Surveyed, SurveyRequest
from ..core.tensorfile import write_file
from ..core.trainermessages import BlankRequest, FolderRequest, Foreseen, ForeseeRequest, Measured
from ..data.recount import recount_part
from ..data.streams import Stream
from ..data.survey import survey_stream
from ..runtime.keepers import open_keeper
from ..runtime.program import Program, read_sequences
from ..state.keeper import Keeper, read_state
from ..trainers.attributes import written
from ..usercode.stored import stored
from ..usercode.worldnotes import tell_questions
from ..usercode.writes import list_inputs, watch_writes
from .offload import Offloading

if TYPE_CHECKING:
    from ..arrays.program import ArrayProgram
    from ..arrays.recipe import ArrayRecipe
    from ..torch.program import TorchProgram
    from ..torch.recipe import TorchRecipe
    from ..torch.rowkeeper import RowKeeper
    from ..trainers.keeper import TrainerKeeper

SET_NAME = 15  # of prctl


def expand_indices(*shards: ShardRequest) -> None:
    """Replaces a number n by the indices 0 to n - 1: see IndexList in pyproc/requests.go."""
    for shard in shards:
        sent: object = shard["indices"]
        if isinstance(sent, int):
            shard["indices"] = list(range(sent))


class Lane(Offloading):
    """Computes gradients or evaluates, or holds the state of a program with its own optimizer."""

    def __init__(self, program: Program) -> None:
        self.program = program
        # Each request is for one kind of program.
        self.plain = cast("ArrayProgram | TorchProgram", program.network)
        self.recipe = cast("ArrayRecipe | TorchRecipe", program.network)
        self.keeper: Keeper
        self.shards = Shards(program)
        self.has_first_values = True  # of the parameters, from the fork

    def inspect(self, request: InspectRequest, first_values: int) -> Description:
        expand_indices(*request["shards"])
        with skip_breakpoints():
            return inspect_program(self.program, request, first_values)

    def measure(self, request: ShardRequest) -> Measured:
        """Shifts what a trainer's other processes would send. Discard the process afterwards."""
        from ..checks.gathering import measure_gathering  # it imports PyTorch

        expand_indices(request)
        with skip_breakpoints():
            return measure_gathering(self.program, request)

    def constants(self, request: ConstantsRequest, file: int) -> Empty:
        """Writes the first values of some tensors that are not trained."""
        self.program.begin_call(0, self.program.seed)
        frozen = self.program.network.list_frozen()
        write_file(file, {name: frozen[name] for name in request["names"]})
        return {}

    def bind(self, request: BindRequest, parameters: int) -> Empty:
        """Maps the parameters."""
        program = self.program
        program.begin_call(0, program.seed)
        program.has_extras = request["extras"]
        memory = map_parameters(parameters, request["hash_instead_of_mprotect"])
        if program.has_recipe:
            self.recipe.bind_lane(memory, request["hash_instead_of_mprotect"])
        else:
            if self.plain.function == "gradient":
                program.first_values()  # init may set globals
            self.plain.bind(request, memory)
        if request["spans"]:
            program.network.watch_spans(request["spans"], self.shards.tell_span)
        program.network.describe_versions()  # refuses a JAX that has fallen back to the CPU
        program.watch_compiler()
        return {}

    def load(self, _: Empty, state: int) -> Empty:
        """Is bind for evaluate and export of a program with its own optimizer."""
        self.program.begin_call(0, self.program.seed)
        self.recipe.load_model(read_state(state))
        return {}

    def survey(self, request: SurveyRequest) -> Surveyed:
        return survey_stream(cast("Stream", self.program.data), request)

    def recount(self, request: RecountRequest) -> Recounted:
        return recount_part(cast("Stream", self.program.data), request)

    def read(self, request: ReadRequest, batch: int) -> ReadAnswer:
        expand_indices(request)
        if request["step"] > 0 and self.has_first_values:  # the other processes release them too
            self.program.network.forget_parameters()
            self.has_first_values = False
        return self.program.write_batch(request, batch)

    def add_shards(self, request: ShardsRequest, gradient: int, *files: int) -> ShardsAnswer:
        self._follow(request["shards"], gradient)
        with tell_questions(self.program.functions):
            return self.shards.add_to_words(request, *files)

    def gradient(
        self, request: ShardRequest, gradient: int, batch: int | None = None
    ) -> ShardAnswer:
        self._follow([request], gradient)
        with tell_questions(self.program.functions):
            return self.shards.compute(request, batch)

    def encode(self, request: ShardRequest, gradient: int, batch: int | None = None) -> Encoded:
        self._follow([request], gradient)
        return {"attached": [self.program.encode(request, batch)]}

    def examine_shard(self, request: ShardRequest, gradient: int) -> ShardAnswer:
        self._follow([request], gradient)
        return self.program.add_gradient(request, self.program.load_batch(request))

    def examine_examples(self, request: ExamineExamplesRequest, gradient: int) -> ExaminedExamples:
        from ..checks.examples import examine_examples

        self._follow([request], gradient)
        return {"examples": examine_examples(self.program, request)}

    def omit_examples(self, request: ShardRequest, gradient: int) -> Omissions:
        from ..checks.examples import omit_examples

        self._follow([request], gradient)
        return omit_examples(self.program, request)

    def _follow(self, shards: list[ShardRequest], gradient: int) -> None:
        expand_indices(*shards)
        self.program.network.gradient.map_file(gradient)
        if shards[0]["settings"] is not None:
            self.recipe.follow_settings(shards[0]["settings"])
        if view := shards[0].get("view"):
            self.program.functions.owner.hooks.codec.follow_view(view)
            if view.get("attributes"):  # they may be globals
                self.program.numbers.values = None

    def start(self, request: StartRequest, *files: int) -> Published:
        """Makes this process hold the state. files has the lanes' memory, and a state, if any."""
        ctypes.CDLL(None).prctl(SET_NAME, request["name"].encode())
        memory = None if request["alone"] else files[0]
        self.program.begin_call(0, self.program.seed)
        state = read_state(files[-1] if request["restore"] else None)
        list_inputs()  # in an update, its patches would look like a hook's change of a global
        with stored.serve_all():  # building the optimizer is a part of the loading
            self.keeper = open_keeper(self.recipe, request, memory, state)
        self.program.network.describe_versions()  # as in bind
        self.program.watch_compiler()
        release_memory()  # of the copies that loading a state makes
        take_objections()  # the job's opening has decided on those of the loading
        notes = self.keeper.take_notes()
        return {**self.keeper.describe(), "notes": notes, "restart": self.keeper.must_restart}

    def dry_run(self, request: DryRunRequest, state: int) -> DryRun:
        """Replays update without gradients. Discard the process afterwards."""
        program = self.program
        if program.functions.has_arrays():  # the rates of Optax follow from its counters
            return {}
        from ..torch.fork.dryrun import make_dry_run

        program.begin_call(0, program.seed)
        network = cast("TorchRecipe", self.recipe).network
        with skip_breakpoints(), stored.serve_all():
            return make_dry_run(
                program.functions, network, program.config, read_state(state), request
            )

    def rows(self, request: RowsRequest) -> Published:
        return {"hash": cast("RowKeeper", self.keeper).take_rows(request)}

    def update(self, request: UpdateRequest, gradient: int) -> Published:
        self.recipe.gradient.map_file(gradient)
        self.program.begin_call(request["step"], request["seed"])
        with (
            refuse_shortage(self.keeper.function, self.program.device),
            watch_writes(self.program.record_written, by_stamps=False),
        ):
            published = self.keeper.update(request)
        return {**published, "notes": self.keeper.take_notes(), "objections": take_objections()}

    def foresee(self, request: ForeseeRequest) -> Foreseen:
        return {"validates": self.program.functions.owner.validates_in(request["step"])}

    def blank(self, request: BlankRequest) -> Published:
        cast("TrainerKeeper", self.keeper).blank(
            request["names"] or [], request["attributes"] or []
        )
        return {**self.keeper.describe(), "notes": self.keeper.take_notes()}

    def offer_files(self, request: FolderRequest) -> Empty:
        written.offer_files(request["folder"])
        return {}

    def place_files(self, request: FolderRequest) -> Empty:
        written.place_files(request["folder"])
        return {}

    def hash(self, _: Empty) -> Published:
        return {"hash": self.keeper.hash_model()}

    def hash_tables(self, _: Empty) -> Published:
        return {"hash": checksum(self.keeper.hash_tables())}

    def hash_state(self, _: Empty) -> Published:
        return {"hash": self.keeper.hash_state()}

    def dump(self, request: DumpRequest, file: int) -> Outline:
        self.keeper.dump(file, request["whole"])
        return self.program.network.outline_export() if request["outline"] else {}

    def evaluate(self, request: EvaluateRequest) -> Evaluated:
        with watch_writes(self.program.record_written, by_stamps=True):
            return self.program.evaluate(request["step"], request["outputs"], request["is_main"])

    def evaluate_here(self, request: EvaluateRequest) -> Evaluated:
        """Evaluates in the process that holds the state. spoiled: that has changed the state."""
        keeper = self.keeper
        before, tables = keeper.survey_program().found, keeper.hash_tables()
        try:
            answer = self.evaluate(request)
        finally:
            keeper.undo_modes()
        is_same = keeper.read_hashes() == keeper.hashes and keeper.hash_tables() == tables
        is_same &= not keeper.is_spoiled()
        return {**answer, "spoiled": not is_same or keeper.survey_program().found != before}

    def export(self, request: ExportRequest) -> Empty:
        self.program.begin_call(request["step"], self.program.seed)
        self.program.network.export(request["directory"])
        return {}

    def embed_users(self, _: Empty, histories: int, vectors: int) -> Empty:
        """Writes the vectors of the users with these histories to a file."""
        return self._write_vectors("users", list(read_sequences(histories)), vectors)

    def embed_items(self, request: ItemsRequest, vectors: int) -> Empty:
        """Writes the vectors of some items to a file."""
        return self._write_vectors("items", numpy.arange(request["from"], request["to"]), vectors)

    def _write_vectors(self, function: str, argument: Any, file: int) -> Empty:
        """Writes the vectors that a function of the program returns, with unit length."""
        seed_libraries(0)
        vectors = self.program.network.embed(function, argument)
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
