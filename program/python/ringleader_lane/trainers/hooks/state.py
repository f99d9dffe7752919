"""What a trainer's hooks remember, and how it travels between shards, updates and checkpoints.

A job starts without such a state if its trainer has no hooks in the training. Its checkpoints then
have only model and optimizer. The state becomes full at the first effect that needs it.
"""

from __future__ import annotations

import contextlib
import copy
from collections.abc import Callable, Iterator
from typing import Any

from ...core.errors import Refused
from ...core.fingerprint import checksum
from ...core.seeds import seed_libraries
from ...state.keeper import ArrayTable
from ..attributes.audit import Audit, hash_value
from ..attributes.codec import Codec, Unstorable, revive_value, simplify_value
from ..attributes.folder import list_files
from ..attributes.owners import DATA, HOOKS
from ..attributes.placeholders import Placeholder, name_hook
from ..attributes.tracker import PREFIX, Key, Memory, name_key
from ..attributes.writes import (
    apply_write,
    lend_metrics,
    list_updates,
    merge_metric,
    record_writes,
)
from .effects import describe_model, describe_structure, read_rates, write_rates
from .foreign import ForeignChanges
from .host import Host
from .stateless import KEEP_ALL, watch_validation
from .world import hide_world

Report = dict[str, Any]  # what a shard tells the update
SAMPLER = "the sampler"  # its name as an owner


class HookState:
    def __init__(self, adapter: Host, is_full: bool) -> None:
        self.adapter, self.memory, self.is_full = adapter, Memory(), is_full
        self.callbacks: dict[str, Any] = {}  # those with state_dict, by their names as owners
        self.stopped = ""  # why the training ends early
        self.validated: tuple[int, dict[str, Any]] | None = None  # a step and its numbers
        self.notes: list[str] = []  # that the job's history lacks
        self.figures: dict[str, float] = {}  # that the hooks of the last update have logged
        self.report: Report | None = None  # of the present shard
        self.last_report: Any = None  # of the last shard, as JSON; None: the update needs none
        self.reports: list[Any] | None = None  # for the coming update
        self.step_reads: set[Key] | None = None  # see EarlyChanges
        self.written: set[Key] = set()  # by the shards of the present update
        self.counters: set[Key] = set()  # that note_counters has named
        self.has_scheduled = False  # refuse_scheduling has given its note
        self.is_spoiled = False  # an evaluation has changed the state of this process
        self.has_computed = False  # shards have run in this process since the last scan
        self.hidden: dict[Key, Any] = {}  # see probe.py; only the batches of a validation get these
        self.first_library: dict[str, Any] = {}
        self.structure: Any = None  # at the beginning of the update or the validation
        self.before_batches: Any = None  # the same, before the batches of a validation
        self.foreign = ForeignChanges(adapter, self.memory)
        self.audit: Audit | None = None  # from the first update of this process on
        self.first_files: set[str] = set()  # in the folder of a script's outputs
        self.sampler_hash: int | None = None  # after the last update
        self.first_batch: int | None = None  # its hash on a GPU; see audit_changes

    def add_note(self, text: str) -> None:
        if text not in self.notes:
            self.notes.append(text)

    def add_callback(self, callback: Any, skipped: tuple[str, ...] = ()) -> None:
        name = self.memory.add_owner(type(callback).__name__, callback, HOOKS, skipped)
        if name and hasattr(callback, "state_dict") and hasattr(callback, "load_state_dict"):
            self.callbacks[name] = callback

    def begin(self) -> None:
        self.memory.begin()
        self.first_files = list_files()
        self.first_library = copy.deepcopy(self.adapter.read_library(for_shards=False))

    def begin_updates(self) -> None:
        """Comes before a state is loaded. The optimizer may be new, and the model has moved."""
        if self.is_full and self.adapter.find_device().type != "cpu":
            self.first_batch = checksum(self.adapter.read_batch())
        self.memory.begin()

    def become_full(self, reason: str = "") -> None:
        """reason names a value of earlier steps that the user's code reads."""
        if self.report is not None:
            self.report["full"] = reason
        elif not self.is_full:
            if reason and self.memory.owners and self.adapter.functions.step:
                self.add_note(f"trainer reads {reason}, which lacks the earlier steps; {KEEP_ALL}")
            self.is_full = True

    def make_codec(self, table: ArrayTable | None = None) -> Codec:
        return Codec(self.adapter.find_device(), table)

    @contextlib.contextmanager
    def watch_shard(self, examples: int) -> Iterator[Report]:
        adapter, metrics = self.adapter, self.memory.list_metrics()
        report: Report = {"shard": adapter.functions.shard, "examples": examples}
        rates, wished, self.has_computed = read_rates(adapter.parts), adapter.wishes_stop(), True
        with contextlib.ExitStack() as block:
            block.enter_context(lend_metrics(metrics))
            if self.is_full:
                reads = block.enter_context(self.memory.watch_reads())
                report["writes"] = block.enter_context(record_writes(self.memory, reads))
            else:
                block.callback(self.note_counters, self.memory.read_scalars(HOOKS))
            self.report = report
            block.callback(setattr, self, "report", None)
            with name_hook("a training step"):
                yield report
            report["metrics"] = list_updates(metrics)
        if (now := read_rates(adapter.parts)) != rates:
            if now["schedulers"] == rates["schedulers"]:
                report["rates"] = now
            else:
                self.refuse_scheduling()
            write_rates(adapter.parts, rates)
        if adapter.wishes_stop() != wished:
            report["stop"] = True
            adapter.wish_stop(wished)
        is_needed = self.is_full or report.keys() & {"full", "rates", "stop"}
        self.last_report = self.encode(report, self.make_codec()) if is_needed else None

    def refuse_scheduling(self) -> None:
        """A job that was not derived from its trainer only gets a note: version 0.6 trains it."""
        text = (
            "trainer steps a scheduler in a training step, and a job cannot, since each shard "
            "would; want that in a hook at the end of the batch"
        )
        if self.adapter.plan["nproc"]:
            raise Refused(text, "trainer")
        if not self.has_scheduled:
            self.has_scheduled = True
            self.adapter.functions.tell_note(text)

    def note_counters(self, before: dict[Key, Any]) -> None:
        """Names the numbers that a shard without a state has changed, and that stay in its process."""
        for key, value in self.memory.read_scalars(HOOKS).items():
            if before.get(key) != value and key not in self.counters:
                self.counters.add(key)
                self.adapter.functions.tell_note(
                    f"trainer changes {name_key(key)} in {' or '.join(self.adapter.shard_hooks)}, "
                    f"and no other shard, hook or validation sees that; {KEEP_ALL}"
                )

    @contextlib.contextmanager
    def notice_changes(self) -> Iterator[None]:
        """Makes the state full if a hook changes an attribute."""
        is_watched = not self.is_full
        if is_watched:
            self.memory.scan()
        yield
        if is_watched:
            self.memory.collect_changes()
            self.is_full = bool(self.memory.pending)

    @contextlib.contextmanager
    def watch_end(self, step: int) -> Iterator[None]:
        """Surrounds the hooks of the end, which come after the last validation."""
        for name in sorted(list_files() - self.first_files)[:1] if self.audit else ():
            self.add_note(
                f"trainer has a hook that writes {name} to the folder of its outputs, which is "
                "temporary during the training; want a path outside of that folder"
            )
        with self.watch_scored(step, "on_train_end or on_fit_end"):
            yield

    @contextlib.contextmanager
    def watch_scored(self, step: int, hooks: str) -> Iterator[None]:
        """Surrounds hooks that come after the trainer's checkpoint of a step, and before the job's."""
        is_scored = self.find_numbers(step) is not None and any(self.adapter.plan["best"].values())
        before = describe_model(self.adapter.network)[0] if is_scored else None
        yield
        if is_scored and describe_model(self.adapter.network)[0] != before:
            self.add_note(
                f"trainer changes the model in {hooks}, so the checkpoint of the step before has "
                "other weights than its validation has scored, also if it is the best"
            )

    def encode(self, value: Any, codec: Codec) -> Any:
        try:
            return codec.encode(simplify_value(value, ()), PREFIX)
        except Unstorable as error:
            raise Refused(
                "trainer has a callback or a metric with a state that a checkpoint cannot store; "
                "want tensors, numbers and texts, and lists and dicts of them",
                "trainer",
            ) from error

    @contextlib.contextmanager
    def watch_update(self, step: int) -> Iterator[list[list[Report]]]:
        """Yields the reports of each round."""
        adapter, memory = self.adapter, self.memory
        reports = [self.make_codec().decode(tree) for tree in self.reports or () if tree]
        self.reports, self.figures = None, {}
        self.written = {w[1][:2] for report in reports for w in report.get("writes", ())}
        if not self.is_full:
            adapter.write_library(copy.deepcopy(self.first_library))
        for report in reports:
            if report.keys() & {"full", "stop"}:
                self.become_full(report.get("full", ""))
        if self.is_full and self.has_computed:
            memory.scan()  # what shards have left are caches
        self.has_computed = False
        if self.audit is None and adapter.may_differ:
            self.audit = Audit(memory)
        self.structure = describe_structure(adapter) if self.is_full else None
        rounds: list[list[Report]] = [[] for _ in range(adapter.batches.count_rounds(step))]
        for report in reports:
            rounds[adapter.batches.find_round(step, report["shard"])].append(report)
        yield rounds
        if self.is_full:
            self.check_structure()
            memory.collect_changes()
            for key in self.foreign.drop_unused(step + 1)[:1]:
                self.add_note(
                    f"trainer changes {name_key(key)} in an object of a library that no training "
                    "step uses, so a worker that resumes has its first value; want it in an "
                    "attribute of your own"
                )
            self.check_data()
            self.check_sampler(step + 1)
            self.note_lost(memory.pending)
            memory.keep_changes()
        epochs, rest = divmod(step + 1, adapter.batches.steps_per_epoch)
        if (not rest and epochs.bit_count() == 1) or step + 1 == adapter.steps or self.stopped:
            self.audit_changes()

    def check_structure(self) -> None:
        now = describe_structure(self.adapter)
        for what in (key for key in now if self.structure and now[key] != self.structure.get(key)):
            text = f"trainer has a hook that changes {what}, which other processes would lack"
            if self.is_full:
                raise Refused(f"{text}; want that before the first step", "trainer")
            self.add_note(f"{text}; the job does not keep that")
        self.structure = now
        self.memory.adopt_metrics(self.adapter.network.named_modules(prefix="model"))

    def check_data(self) -> None:
        for key in sorted(self.memory.pending) if self.adapter.find_device().type != "cpu" else ():
            if self.memory.owners[key[0]].kind == DATA:
                raise refuse_data(name_key(key))

    def check_sampler(self, step: int) -> None:
        """A process that begins within an epoch draws its order from the sampler as it is then."""
        memory, before = self.memory, self.sampler_hash
        keys = sorted(k for k in memory.kept | memory.pending if k[0].startswith(SAMPLER))
        self.sampler_hash = hash_value(list(map(memory.read_value, keys)), memory.known)
        has_changed = before not in (None, self.sampler_hash) or memory.pending.intersection(keys)
        if (
            has_changed
            and step % self.adapter.batches.steps_per_epoch
            and step < self.adapter.steps
        ):
            raise Refused(
                f"trainer has a hook that changes {name_key(keys[0])} within an epoch, whose order "
                "a worker that resumes could then not draw again; want that between two epochs",
                "trainer",
            )

    def has_own_state(self, owner: str) -> bool:
        return owner in self.callbacks and bool(self.callbacks[owner].state_dict())

    def note_lost(self, keys: set[Key]) -> None:
        for key in self.memory.list_lost(key for key in keys if not self.has_own_state(key[0])):
            self.add_note(
                f"trainer keeps {name_key(key)}, which a checkpoint cannot store, so the job fails "
                "if a new process reads it; want an object that is made before the first step and "
                "has state_dict, or numbers, texts and tensors"
            )

    def audit_changes(self) -> None:
        """Looks for what the scans of each step leave out."""
        self.note_lost(self.memory.kept)
        changed = self.audit.take_changes() if self.audit else []
        for name in map(name_key, changed[:1]):
            self.add_note(
                f"trainer changes {name} in a way that the job cannot follow, so a shard or a "
                "worker that resumes may lack the change; want a number, a small tensor, a buffer, "
                "or an object with state_dict there"
            )
        if self.first_batch is not None and self.memory.kept:
            has_changed = checksum(self.adapter.read_batch()) != self.first_batch
            self.memory.scan()  # what the reading has left are caches
            if has_changed:
                raise refuse_data("the training examples")

    def merge_round(self, reports: list[Report]) -> None:
        """Does to this process what the shards of a round have done to theirs."""
        adapter, metrics = self.adapter, self.memory.list_metrics()
        for place, report in enumerate(reports):
            for write in report.get("writes", ()):
                if write[0] in ("add", "replace") and adapter.plan["shards"] > 1:
                    self.add_note(explain_stale(write[1][:2]))
                if place == 0 or write[0] == "extend":
                    apply_write(self.memory, write)
            for name, states in report["metrics"].items():
                if not merge_metric(metrics[name], states):
                    self.add_note(f"trainer has the metric {name}, whose shards cannot be merged")
            for name in report.get("computed", ()):
                self.add_note(
                    f"trainer computes {name} in a training step, and gets that of the shard"
                )
            if "rates" in report and place == 0:
                write_rates(adapter.parts, {**report["rates"], "schedulers": []})
            if report.get("stop"):
                adapter.wish_stop(True)

    def begin_batches(self) -> None:
        """Comes before the batches of a validation, and end_batches after them."""
        if self.memory.owners:
            self.memory.adopt_metrics(self.adapter.network.named_modules(prefix="model"))
            self.memory.collect_changes()
            self.before_batches = self.structure and describe_structure(self.adapter)
            self.swap_hidden()

    def swap_hidden(self) -> None:
        for key, value in self.hidden.items():
            self.hidden[key] = self.memory.read_value(key)
            self.memory.write_value(key, value)

    def end_batches(self) -> None:
        if self.memory.owners:
            self.swap_hidden()
            self.memory.forget_caches(keeps_lists=self.is_full)
            now = describe_structure(self.adapter) if self.structure else {}
            for key in (key for key in now if now[key] != self.before_batches.get(key)):
                self.structure[key] = now[key]  # a forward pass may fill a cache

    def run_validation(self, step: int, validate: Callable[[], dict[str, Any]]) -> dict[str, Any]:
        """Returns the numbers of a validation. Each one has the same random numbers."""
        functions = self.adapter.functions
        functions.restore_generators()
        with hide_world():
            numbers = validate() if self.is_full else watch_validation(self, step, validate)
        seed_libraries(functions.seed ^ 2)
        self.validated = step, numbers
        return numbers

    def find_numbers(self, step: int) -> dict[str, Any] | None:
        return self.validated[1] if self.validated and self.validated[0] == step else None

    def read_view(self) -> dict[str, Any]:
        """Returns JSON with what shards need beside the model."""
        codec = self.make_codec()
        view = {"rates": self.encode(read_rates(self.adapter.parts), codec)}
        if self.is_full:
            view["library"] = self.encode(self.adapter.read_library(for_shards=True), codec)
            view["attributes"] = self.memory.read_kept(codec, for_shards=True)
        return view

    def follow_view(self, view: dict[str, Any]) -> None:
        codec, optimizer = self.make_codec(), self.adapter.parts[0]
        write_rates(self.adapter.parts, codec.decode(view["rates"]))
        optimizer.__dict__["state"] = Placeholder(
            "the state of the optimizer, which only the update has; want that in a hook"
        )
        if "library" in view:
            self.is_full = True
            self.adapter.write_library(revive_value(codec.decode(view["library"]), None, "trainer"))
            self.memory.write_kept(view["attributes"], codec)

    def read_state(self, table: ArrayTable, whole: bool) -> dict[str, Any]:
        """Returns JSON for a checkpoint, or unless it is whole, for an evaluation."""
        codec, state = self.make_codec(table), {}
        if self.validated and (self.is_full or not whole):
            state["validated"] = self.encode(self.validated, codec)
        if self.is_full:
            own = {name: callback.state_dict() for name, callback in self.callbacks.items()}
            state["callbacks"] = self.encode({n: x for n, x in own.items() if x}, codec)
            state["library"] = self.encode(self.adapter.read_library(for_shards=False), codec)
            state["attributes"], state["stopped"] = self.memory.read_kept(codec), self.stopped
            state["waive"] = sorted(self.adapter.plan["waive"])
        return state

    def check_waivers(self, state: dict[str, Any]) -> None:
        """Refuses a checkpoint for which other hooks were called. The job's digest may not tell."""
        own = sorted(self.adapter.plan["waive"])
        if state.get("waive", None if self.is_full else own) != own:
            raise Refused(
                "trainer has other hooks than the checkpoint's job has called; want that job's "
                "what.program.waive, or --start-from",
                "trainer",
            )

    def write_state(self, state: dict[str, Any], table: ArrayTable) -> None:
        codec = self.make_codec(table)

        def decode(name: str) -> Any:
            return revive_value(codec.decode(state[name]), None, "trainer")

        self.validated = decode("validated") if "validated" in state else None
        if "library" in state:
            self.is_full, self.stopped, own = True, state["stopped"], decode("callbacks")
            for name in sorted(own.keys() & self.callbacks.keys()):
                self.callbacks[name].load_state_dict(own[name])
            self.adapter.write_library(decode("library"))
            self.memory.write_kept(state["attributes"], codec, restored=own)
        self.memory.scan()


def explain_stale(key: Key) -> str:
    return (
        f"trainer reads and changes {name_key(key)} in a training step; all shards of a step begin "
        "with the same value, and so no accumulated batch sees the change by the one before it"
    )


def refuse_data(what: str) -> Refused:
    return Refused(
        f"trainer has a hook that changes {what}, and a job on GPUs reads its batches ahead; "
        "want a data set that reads the trainer's epoch",
        "trainer",
    )
