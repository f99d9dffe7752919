"""The lanes of a PyTorch program that has its own optimizer."""

from __future__ import annotations

import base64
import mmap
from collections.abc import Callable, Collection
from contextlib import nullcontext, suppress
from typing import Any

import torch

from ..core.errors import NotFinite, Refused
from ..core.functions import Functions, Loss
from ..core.memory import drop_writes, release_memory
from ..core.messages import Settings, ShardExtra, ShardRequest
from ..state.keeper import State
from ..step.spans import Spans
from .bulk import CPU, clone_tensors, copy_tensors, transfer_tensors
from .gradient import lay_out_dense
from .model import TorchModel
from .rows import Rows, list_declared
from .settings import apply_settings, read_extra
from .tensors import (
    Tensors,
    can_store,
    dense_strides,
    list_tensors,
    load_tensors,
    read_layout,
    replace_tensor,
    store_tensor,
    wrap_memory,
)
from .watch import Watch

SLOT_ALIGNMENT = 64  # bytes, as PyTorch allocates: the bits of a product may depend on it


class TorchRecipe(TorchModel):
    """On a CPU, the process that updates publishes the model in memory that has a slot for each
    tensor, and the lanes read it there. The slot of a large tensor that has its first value stays
    empty. On a GPU, one process updates and computes all shards, and there are no slots.
    """

    has_recipe = True

    def __init__(self, functions: Functions, config: Any, device: str) -> None:
        super().__init__(functions, config, device)
        import torch._dynamo  # noqa: F401  each optimizer imports it, which takes seconds

        self.config = config
        for name, t in self.first.items():
            if not can_store(t):
                raise Refused(
                    f"model has {name} as {t.dtype} and {t.layout}, which a checkpoint cannot "
                    "store; want a dense tensor, or a buffer with persistent=False",
                    "model",
                )
        self.running = {
            name
            for prefix, layer in self.network.named_modules()
            if getattr(layer, "track_running_stats", False)
            for name, buffer in layer.named_buffers(prefix, recurse=False)
            if buffer.is_floating_point()
        }
        self.slots: Tensors = {}
        self.hash_instead_of_mprotect = False
        self.settings: Settings = {}
        self.watch: Watch | None = None  # None: the next shard prepares the model
        self.last_watch: Watch | None = None  # without slots, it serves while no tensor moves
        self.is_new = False  # no shard has begun since the model was prepared
        self.hooks: tuple[list[int], Callable[[int], None]] | None = None  # for Spans
        self.pristine: Tensors = {}  # the values of the buffers at the beginning of the step
        self.rows: Rows | None = None  # None: the job makes sparse gradients dense
        self.declared: set[str] = set()  # the tables that the model's layers name
        self.first_step: int | None = None  # that this process has computed
        self.skips_tables = False  # the watch does not read the tables

    def keep_sparse(self) -> None:
        """Follows what.program.sparse."""
        self.rows, self.declared = Rows(), list_declared(self.network)

    def list_trained_tables(self) -> list[str]:
        """Returns the declared tables that have first values which only step 0 needs."""
        return [name for name in self.parameters if name in self.declared]

    def release_first(self) -> None:
        """Gives up the first values of tables. Memory that is never written costs nothing."""
        for name in self.list_trained_tables():
            self.first[name] = torch.empty_like(self.first[name])
        release_memory()

    def forget_parameters(self) -> None:
        """Is release_first for the process that has opened the program."""
        self.release_first()
        for name in self.list_trained_tables():
            replace_tensor(self.network, name, self.first[name])
        release_memory()

    def first_values(self) -> dict[str, Any]:
        return {name: store_tensor(t).read() for name, t in self.first.items()}

    def constants(self) -> dict[str, Any]:
        return list_tensors(self.network)[1]

    def place_slots(self) -> tuple[dict[str, int], int]:
        """Returns the offset of each slot and the size of the memory, in bytes."""
        offsets, at = {}, 0
        for name, t in self.first.items():
            offsets[name] = at
            at += t.nbytes + -t.nbytes % SLOT_ALIGNMENT
        return offsets, at

    def map_slots(self, memory: mmap.mmap) -> None:
        self.memory, data = memory, wrap_memory(memory, torch.uint8)
        for name, at in self.place_slots()[0].items():
            t = self.first[name]
            slot = data[at : at + t.nbytes].view(t.dtype)
            self.slots[name] = slot.as_strided(t.shape, dense_strides(t)).data

    def load_model(self, state: State) -> None:
        """Takes the model of a state, for evaluate and export."""
        self.move_network()
        load_tensors(self.network, state.tensors)
        if state.tree:
            apply_settings(self.network, state.tree["settings"])

    def bind_lane(self, memory: mmap.mmap, hash_instead_of_mprotect: bool) -> None:
        self.map_slots(memory)
        self.hash_instead_of_mprotect = hash_instead_of_mprotect

    def watch_spans(self, sizes: list[int], tell: Callable[[int], None]) -> None:
        self.hooks = sizes, tell

    def follow_settings(self, settings: Settings) -> None:
        self.settings, self.watch = settings, None

    def list_written(self) -> set[str]:
        """Returns the buffers that a shard may write in place."""
        layout = read_layout(self.network)
        return (layout.stored.keys() - layout.parameters.keys()) & self.first.keys()

    def prepare_model(self) -> Watch:
        """Makes the model that of the settings, and begins to watch it."""
        stored = set(self.settings["stored"])
        buffers = self.list_written()
        if self.slots:
            apply_settings(self.network, self.settings)
            for name, first in self.first.items():
                value = self.slots[name] if name in stored else first
                replace_tensor(
                    self.network, name, value.clone() if name in buffers & stored else value
                )
            self.release_first()
        tensors = list_tensors(self.network)[0]
        self.pristine, self.skips_tables = {}, False
        cloned: Tensors = {}
        for name in buffers:
            if self.slots and name in stored:
                self.pristine[name] = self.slots[name]
            elif self.device != CPU and name not in stored:
                self.pristine[name] = self.first[name]
            elif self.hash_instead_of_mprotect or not self.slots:
                cloned[name] = tensors[name].detach()
        self.pristine.update(zip(cloned, clone_tensors(list(cloned.values())), strict=True))
        self.parameters = {name: tensors[name] for name in self.settings["summed"]}
        tables = self.settings.get("tables", ())
        self.tables = {n: p for n, p in self.parameters.items() if n in tables}
        self.arrange_gradient(self.parameters, tables)
        self.flags = {n: (t, t.requires_grad) for n, t in tensors.items() if n not in buffers}
        watch = self.last_watch
        if watch is None or watch.counted or not watch.first.is_unchanged():
            watch = Watch(self.network, self.device)
            self.last_watch = None if self.slots else watch
        if self.slots and not self.hash_instead_of_mprotect:
            watch.protect(watch.held.keys() - stored, read_only=stored - buffers)
        if self.hooks and not self.spans:
            for p in self.parameters.values():
                p.requires_grad_(True)  # for its hook
            self.spans = Spans(self.parameters, *self.hooks)
            apply_settings(self.network, self.settings)
        return watch

    def arrange_gradient(self, parameters: Tensors, tables: Collection[str]) -> None:
        dense = {name: p for name, p in parameters.items() if name not in tables}
        self.gradient.arrange(dense, lay_out_dense(parameters, tables))

    def prepare_step(self) -> None:
        if self.watch is None:
            self.watch, self.is_new = self.prepare_model(), True

    def begin_shard(self, request: ShardRequest) -> None:
        """Prepares the model and the gradient; see TorchProgram.begin_shard."""
        self.prepare_step()
        assert self.watch is not None
        is_new, self.is_new, self.owns_buffers = self.is_new, False, request["owns_buffers"]
        if request["load"] and self.slots and not is_new:
            if self.hash_instead_of_mprotect:
                drop_writes(self.memory)
            self.restore_buffers(self.pristine.keys() & self.settings["stored"])
        if self.stop_hashing_tables(request["step"]) or is_new or (request["load"] and self.slots):
            self.watch.renew()
        self.doubts = request["doubts"]
        self.gradients = self.gradient.begin_shard(request["clear"])
        for p in self.tables.values():
            p.grad = None

    def stop_hashing_tables(self, step: int) -> bool:
        """Stops the watch from hashing the tables after the first step of this process.

        A write then ends a lane, and the next process finds it in its first step. A GPU has no such
        protection, so there only writes that PyTorch counts are found. Returns whether it acted.
        """
        assert self.watch is not None
        self.first_step = step if self.first_step is None else self.first_step
        tables = set(self.settings.get("tables", ())) - self.watch.edges.keys()
        if step == self.first_step or self.skips_tables or not tables:
            return False
        if self.slots:
            self.watch.protect(tables, read_only=())
        else:
            self.watch.counted = tables
        self.skips_tables = True
        return True

    def restore_buffers(self, names: Collection[str]) -> None:
        assert self.watch is not None
        copy_tensors([self.watch.held[n] for n in names], [self.pristine[n] for n in names])

    def propagate(self, loss: Loss, _: Any, early: bool, /) -> None:
        self.run_backward(loss.total, early)

    def add_gradient(
        self, loss: Loss, graph: Any, early: bool, again: Callable[[], Any]
    ) -> ShardExtra:
        """Adds the gradient. Returns which parameters have one, and the buffers' new values."""
        versions = [g._version for g in self.gradients.values()]
        bypass = self.gradient.bypass
        taken, gathered = (bypass.taken, bypass.gathered) if bypass else ((), ())
        with self.rows.watch(self.gradient.parameters, gathered) if self.rows else nullcontext():
            self.propagate(loss, graph, early)
        touched = (
            (g._version != v or name in taken) and not (self.rows and name in self.rows.aside)
            for (name, g), v in zip(self.gradients.items(), versions, strict=True)
        )
        flags = "".join("1" if t else "0" for t in touched)
        return {"touched": flags, "buffers": self.take_changes(again)}

    def take_changes(self, again: Callable[[], Any]) -> dict[str, str]:
        """Returns the buffers' new values and undoes them. Refuses other changes of the model."""
        function = self.function
        for name, (p, flag) in self.flags.items():
            if p.requires_grad != flag or (p.grad is not None and name not in self.parameters):
                p.requires_grad_(flag)
                text = f"{function} changes requires_grad of {name}; want that in update, or undone"
                raise self.refuse_change(f"{text} before {function} returns", name, again)
        if self.settings["extra"]["dict"] and read_extra(self.network) != self.settings["extra"]:
            raise Refused(
                f"{function} changes get_extra_state() of a layer; want that in update", function
            )
        assert self.watch is not None
        changed: Tensors = {}
        for name, now in self.watch.find_changes().items():
            held = self.watch.held.get(name)
            if now is None or held is None or not is_like(now, held) or name not in self.pristine:
                raise self.refuse_change(self.explain_change(name), name, again)
            changed[name] = now
        buffers = self.pack_buffers(changed, self.pristine)
        self.restore_buffers(changed)
        for name in changed:
            replace_tensor(self.network, name, self.watch.held[name])
        return buffers

    def pack_buffers(self, changed: Tensors, before: Tensors) -> dict[str, str]:
        """Returns those new values of buffers that the update needs, as base64."""
        sent = [name for name in changed if self.owns_buffers or name in self.running]
        values = dict(zip(sent, transfer_tensors([changed[n] for n in sent], CPU), strict=True))
        for name in self.running.intersection(sent) if self.doubts else ():
            if not values[name].isfinite().all() and before[name].isfinite().all():
                raise NotFinite(f"{self.function} writes NaN or infinity to {name}", self.function)
        return {n: base64.b64encode(store_tensor(t).read()).decode() for n, t in values.items()}

    def take_attached(self) -> list[bytes]:
        """Returns what the last shard gives the worker beside its dense gradient."""
        if self.rows is None:
            return []
        return [self.rows.pack(self.tables, self.function)]

    def explain_change(self, name: str) -> str:
        if name in self.flags and isinstance(self.flags[name][0], torch.nn.Parameter):
            return f"{self.function} changes parameters, first {name}; only update may do so"
        return (
            f"{self.function} changes {name} in a way that the state cannot follow; "
            "want a buffer that state_dict has, with the same shape and type in each step"
        )

    def abandon_shard(self) -> None:
        """Undoes what a loss that has failed has done to the buffers."""
        if self.watch is not None:
            self.restore_buffers(self.pristine)
            for name in self.pristine:  # it may have assigned other tensors
                with suppress(KeyError, AttributeError, RuntimeError):  # see take_changes
                    replace_tensor(self.network, name, self.watch.held[name])


def is_like(a: torch.Tensor, b: torch.Tensor) -> bool:
    return bool(a.shape == b.shape and a.dtype == b.dtype)
