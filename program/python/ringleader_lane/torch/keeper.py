"""The process that holds the state of a PyTorch program with its own optimizer, and updates it."""

from __future__ import annotations

import base64
import mmap
import os
from typing import Any

import numpy
import torch

from ..core.channel import map_memory
from ..core.errors import Refused, find_function
from ..core.messages import (
    Beginning,
    KeeperOptions,
    Settings,
    ShardExtra,
)
from ..core.tensorfile import Stored
from ..state.carryover import Fork
from ..state.keeper import Keeper, State
from ..usercode.hidden import Survey
from .bulk import CPU, copy_tensors, list_finite, transfer_tensors
from .devicehash import begin_hashes
from .fork.growth import find_grown
from .fork.model import carry_settings, carry_tensors, describe_beginning, infer_beginning
from .fork.names import rename_source
from .fork.optimizers import Carrier, Source
from .fork.tables import describe_tables
from .gradient import lay_out_dense
from .intervals import note_missing_interval
from .notes import Accumulation
from .parts import Parts, TensorTable
from .recipe import TorchRecipe, is_like
from .rows import list_declared, refuse_dense
from .settings import apply_settings, has_extra_state, read_settings
from .tables import explain_dense
from .tensors import (
    Tensors,
    Visit,
    hash_tensors,
    list_dense,
    list_tensors,
    load_tensors,
    name_layers,
    replace_tensor,
    store_tensor,
)

OF_MODULE = frozenset(vars(torch.nn.Module()))  # attributes that each layer has


class TorchKeeper(Keeper):
    """On a CPU the stored tensors lie in their slots, so an update in place also publishes them."""

    def __init__(
        self, recipe: TorchRecipe, options: KeeperOptions, memory: int | None, state: State
    ) -> None:
        super().__init__(recipe.functions, options)
        self.recipe, self.network, self.device = recipe, recipe.network, recipe.device
        if memory is not None:
            os.ftruncate(memory, max(recipe.place_slots()[1], mmap.PAGESIZE))
            recipe.map_slots(map_memory(memory, writable=True))
        recipe.move_network()
        recipe.start_fused_kernels()
        self.tensors = list_tensors(self.network)[0]
        self.tables = set(recipe.declared)  # hashes and the dense gradient leave them out
        self.rows: Tensors = {}  # the gradients of the tables, for the next update
        self.sparse_layers = list_declared(self.network)
        self.stored = (self.tensors.keys() - self.constants.keys()) | self.tables
        self.in_slots: set[str] = set()  # the tensors that lie in their slots
        self.total = self.published_total = 0  # on a GPU: see begin_hashes
        self.hashes = self.hash_tensors(self.tensors)
        self.move_to_shared_memory()
        if not state.tree:
            load_tensors(self.network, state.tensors, more_rows=True)
        returned = self.functions.call("optimizer", self.network, recipe.config)
        self.parts = Parts(returned, self.network)
        if not self.functions.has("update"):
            self.parts.check_steps(self.functions)
            recipe.notes += note_missing_interval(
                returned, {*self.parts.intervals, *self.parts.monitors}
            )
        self.summed = {n for n, p in self.network.named_parameters() if p.requires_grad}
        self.accumulation = Accumulation()
        self.takes_turns = any(map(self.functions.follows_step, ("loss", "encode", "joint_loss")))
        self.begin(state)
        recipe.release_first()

    def restore_model(self, state: State) -> None:
        settings = state.tree["settings"]
        self.stored, self.summed = set(settings["stored"]), set(settings["summed"])
        self.stored |= self.tables
        self.tables.update(settings.get("tables", ()))  # a fork finds its own
        self.move_to_shared_memory()
        load_tensors(self.network, state.tensors, more_rows=self.fork is not None)
        apply_settings(self.network, settings)

    def describe_beginning(self) -> Beginning:
        arrays = describe_tables(self.network, self.parts.read_state())
        return {**describe_beginning(self.network, self.recipe.first), "arrays": arrays}

    def carry_over(self, state: State, fork: Fork) -> None:
        state, fork.beginning = rename_source(self.network, state, fork.beginning)
        grown = find_grown(self.network, state.tensors, fork)
        tensors = carry_tensors(self.recipe.first, state, fork, grown)
        now, new, parts = state.tree["settings"], read_settings(self.network), state.tree["parts"]
        source = Source(*self.decode_optimizer(state), parts["classes"], parts["groups"], grown)
        old, has_update = None, self.functions.has("update")
        if has_update:
            old = fork.beginning or infer_beginning(now, new, source, self.parts, fork)
        settings = carry_settings(now, new, old, self.network, fork)
        settings["stored"] = [*self.stored, *tensors]
        self.restore_model(State(tensors, {"settings": settings}))
        carrier, rebuilt = Carrier(self.parts, source, fork, has_update), {}
        if newcomers := carrier.list_newcomers():  # the others must not see the source's weights
            again = Parts(
                self.functions.call("optimizer", self.network, self.recipe.config), self.network
            )
            rebuilt, self.must_restart = (
                {name: again.parts[name].state_dict() for name in newcomers},
                True,
            )
            classes = (type(again.parts[name]).__name__ for name in newcomers)
            fork.note("the fork builds its new {} from the source's weights", classes)
        carrier.load_parts(rebuilt)

    def make_table(self, stored: dict[str, Stored] | None = None) -> TensorTable:
        return TensorTable(self.device, stored)

    def describe_optimizer(self) -> Any:
        return self.parts.describe()

    def read_optimizer(self) -> Any:
        return self.parts.read_state()

    def write_optimizer(self, state: Any, described: Any) -> None:
        self.parts.write_state(state, described)

    def list_model(self) -> dict[str, Stored]:
        return {n: store_tensor(t) for n, t in self.tensors.items() if n in self.stored}

    def list_sizes(self) -> dict[str, int]:
        summed = {n: t for n, t in self.tensors.items() if n in self.summed}
        return lay_out_dense(summed, self.tables)

    def hash_tensors(self, tensors: Tensors, visit: Visit = lambda *_: None) -> dict[str, int]:
        """Returns a hash of each tensor, and 0 for a table."""
        dense = {name: t for name, t in tensors.items() if name not in self.tables}
        if self.device == CPU:
            found = hash_tensors(dense.values(), self.device, visit)
        else:
            found, self.total = begin_hashes(list_dense(dense.values(), self.device))()
        hashes = zip(dense, found, strict=True)
        return {**dict.fromkeys(tensors, 0), **dict(hashes)}

    def list_published(self) -> Tensors:
        """Returns the tensors that the lanes read."""
        tensors, slots = list_tensors(self.network)[0], self.recipe.slots
        if slots:
            tensors.update((name, slots[name]) for name in self.stored)
        return tensors

    def read_hashes(self) -> dict[str, int]:
        return self.hash_tensors(self.list_published())

    def hash_model(self) -> int:
        return super().hash_model() ^ (self.total != self.published_total)

    def move_to_shared_memory(self) -> None:
        """Moves stored tensors to their slots, unless the program has given them other memory."""
        for name in self.stored if self.recipe.slots else ():
            first, slot = self.recipe.first[name], self.recipe.slots[name]
            if self.tensors[name].data_ptr() == first.data_ptr():
                replace_tensor(self.network, name, slot.copy_(first))
                self.in_slots.add(name)

    def publish(self, function: str) -> Settings:
        self.tensors = self.check_form(function)
        settings = read_settings(self.network)
        self.summed.update(settings["trained"])
        before, self.finite = self.hashes, set[int]()
        self.hashes = self.hash_tensors(self.tensors, self.note_finite)
        self.published_total = self.total
        self.changed = [name for name in self.tensors if self.hashes[name] != before[name]]
        self.stored.update(self.changed, self.summed)
        for name in self.summed:
            if (t := self.tensors[name]).dtype != torch.float32:
                raise Refused(
                    f"{function} thaws {name}, which is {t.dtype}; want float32", function
                )
        self.fill_slots()
        settings["stored"] = [name for name in self.tensors if name in self.stored]
        settings["summed"] = [name for name in self.tensors if name in self.summed]
        if self.recipe.rows:
            settings["tables"] = [name for name in self.tensors if name in self.tables]
        self.recipe.follow_settings(settings)
        return settings

    def note_finite(self, t: torch.Tensor, memory: memoryview) -> None:
        """Saves check_update a pass over a large parameter."""
        if t.dtype != torch.float32 or len(memory) <= 1 << 16:
            return
        if numpy.isfinite(numpy.einsum("i->", numpy.frombuffer(memory, numpy.float32))):
            self.finite.add(id(t))

    def check_form(self, function: str) -> Tensors:
        """Returns the model's tensors, which must have the names, shapes and types of the first."""
        tensors, first = list_tensors(self.network)[0], self.recipe.first
        for name in {**first, **tensors}:
            if name not in first or name not in tensors or not is_like(tensors[name], first[name]):
                raise Refused(
                    f"{function} adds, removes, ties or reshapes {name}; "
                    "want the tensors that model returns, with other values",
                    function,
                )
        return {name: tensors[name] for name in first}

    def fill_slots(self) -> None:
        """Copies the stored tensors that do not lie in their slots, as after p.data = ..."""
        slots = self.recipe.slots
        if not slots:
            return
        self.move_to_shared_memory()
        outside = [n for n in self.stored if self.tensors[n].data_ptr() != slots[n].data_ptr()]
        left = [slots[name] for name in outside if name in self.in_slots]
        self.in_slots.difference_update(outside)
        if left:  # another tensor may still use such a slot, as after a swap

            def is_left(address: int) -> bool:
                return any(0 <= address - slot.data_ptr() < slot.nbytes for slot in left)

            self.parts.copy_views(is_left)
            for name, t in self.tensors.items():
                if is_left(t.data_ptr()):
                    replace_tensor(self.network, name, t.detach().clone())
        for name in outside:
            slots[name].copy_(self.tensors[name].detach())
        self.hashes.update(self.hash_tensors({name: slots[name] for name in outside}))

    def take_gradient(self, shards: list[ShardExtra]) -> None:
        if not self.recipe.slots:  # loss has run in this process, or not, if its shards were empty
            self.undo_modes()
        self.tensors = list_tensors(self.network)[0]
        parameters = {n: t for n, t in self.tensors.items() if n in self.summed}
        self.recipe.gradient.load(self.has_mean)
        self.recipe.arrange_gradient(parameters, self.tables)
        gradients = self.recipe.gradient.cut()
        touched = 0
        for shard in shards:
            touched |= int(shard["touched"][::-1] or "0", 2)
        self.touched = {n: g for i, (n, g) in enumerate(gradients.items()) if touched >> i & 1}
        for name in sorted(self.rows.keys() & self.touched.keys()):
            raise refuse_dense(self.recipe.function, name)
        self.tables.update(self.rows)
        for name, p in parameters.items():
            p.grad = self.touched[name].data if name in self.touched else self.rows.get(name)
        self.take_buffers(shards)

    def take_buffers(self, shards: list[ShardExtra]) -> None:
        """Gives a buffer the value of the lowest shard, or a running statistic the mean of all."""
        names = list({name: None for shard in shards for name in shard["buffers"]})
        buffers = {name: self.tensors[name].detach() for name in names}
        used = {name: shards if name in self.recipe.running else shards[:1] for name in names}
        kept = [name for name in names if any(name not in s["buffers"] for s in used[name])]
        old = dict(zip(kept, transfer_tensors([buffers[n] for n in kept], CPU), strict=True))

        def read(name: str, shard: ShardExtra) -> torch.Tensor:
            if name not in shard["buffers"]:
                return old[name]
            data = bytearray(base64.b64decode(shard["buffers"][name]))
            return torch.frombuffer(data, dtype=buffers[name].dtype).view(buffers[name].shape)

        def combine(name: str) -> torch.Tensor:
            if name not in self.recipe.running:
                return read(name, shards[0])
            total: Any = sum(read(name, shard).double() * shard["examples"] for shard in shards)
            mean: torch.Tensor = total / sum(shard["examples"] for shard in shards)
            return mean.to(buffers[name].dtype)

        copy_tensors(list(buffers.values()), list(map(combine, names)))

    def apply_gradient(self) -> float | None:
        if not self.functions.has("update"):
            self.parts.follow_metrics(self.functions.metrics)
        rate = self.parts.read_rate()
        applied: list[float | None] = []  # the rate whenever update steps an optimizer
        made_dense = set() if self.recipe.rows else self.sparse_layers
        with explain_dense(self.function, made_dense):
            if self.functions.has("update"):
                watch = self.accumulation.watch_update(
                    lambda: applied.append(self.parts.read_rate())
                )
                with watch, self.recipe.move_strays(trains=True):
                    self.recipe.call_function("update", self.parts.returned)
            else:
                self.parts.step(self.functions)
        # The next shard overwrites the gradient, of which the optimizer may have kept a view.
        vector = self.recipe.gradient.vector
        begin, end = vector.data_ptr(), vector.data_ptr() + vector.nbytes
        self.parts.copy_views(lambda address: begin <= address < end)
        if applied:
            return applied[0]
        # A scheduler has set the rate of the next step by now.
        return rate if self.parts.has_scheduler else self.parts.read_rate()

    def check_update(self, function: str) -> None:
        unknown = (name for name in self.changed if id(self.tensors[name]) not in self.finite)
        floats = [name for name in unknown if self.tensors[name].is_floating_point()]
        finite = list_finite([self.tensors[name] for name in floats])
        for name in (name for name, is_finite in zip(floats, finite, strict=True) if not is_finite):
            t = self.tensors[name]
            if t.isnan().any() or (name in self.summed and t.isinf().any()):
                raise self.refuse_value(function, name)
        summed = {name: self.tensors[name] for name in (*self.touched, *self.rows)}
        if function == "update" and self.accumulation.is_left(
            summed, self.touched.keys() & self.changed, self.takes_turns
        ):
            self.notes.append(f"{find_function(self.file, function)}: {self.accumulation.NOTE}")
        known = self.parts.list_known()
        for name in self.touched.keys() - self.changed if known is not None else ():
            if id(self.tensors[name]) not in (known or ()) and self.touched[name].any():
                self.leave_out(name)

    def leave_out(self, name: str) -> None:
        """Follows an update that has not changed a parameter which no optimizer has."""
        raise Refused(
            f"optimizer leaves out {name}, which has a gradient and would never be trained; "
            "want it in an optimizer, or requires_grad_(False) in model",
            "optimizer",
        )

    def list_monitors(self) -> list[str]:
        is_users = self.functions.has("update") and not self.functions.has_trainer()
        return [] if is_users else list(self.parts.monitors.values())

    def undo_modes(self) -> None:
        apply_settings(self.network, self.settings)

    def survey_program(self) -> Survey:
        stored, caches = list_tensors(self.network)
        layers = name_layers(self.network)
        survey = self.begin_survey([*stored.values(), *layers.values(), *self.parts.parts.values()])
        survey.add_all("model.", caches)
        for name, layer in layers.items():
            own = vars(layer).keys() - OF_MODULE
            if own and not has_extra_state(layer):
                survey.add_all(name + ".", {key: vars(layer)[key] for key in own})
        return survey

    def survey_optimizer(self) -> Survey:
        known = [*self.tensors.values(), *self.network.modules(), *self.parts.parts.values()]
        survey = Survey(self.file, known)
        survey.add_all("", self.parts.list_attributes())
        return survey
