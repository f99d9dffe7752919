"""Programs with a torch.nn.Module that the worker's optimizer updates."""

from __future__ import annotations

import math
import mmap
from collections.abc import Callable, Sequence
from typing import Any

import torch

from ..core.channel import map_memory
from ..core.errors import NotFinite, advise_step
from ..core.functions import Functions, Loss
from ..core.memory import drop_writes, release_memory
from ..core.messages import BindRequest, ShardExtra, ShardRequest
from ..step.spans import Spans
from .bulk import CPU, copy_tensors
from .devicesum import READ_ONLY, Pin
from .model import TorchModel
from .optimizer import Vectors
from .tensors import Tensors, cut_vector, find_tensor, wrap_memory
from .watch import Watch


class TorchProgram(TorchModel):
    """On a CPU the module's parameters are views into the worker's vector, and so are their
    gradients. On a GPU the module keeps its tensors, which are aligned and have its memory format.
    """

    def __init__(self, functions: Functions, config: Any, device: str) -> None:
        super().__init__(functions, config, device)
        self.statistics: list[str] = []  # names of the buffers that are part of the state
        self.vectors: Vectors | None = None  # None: the worker updates the parameters
        self.parts: Tensors = {}  # of the vectors' parameters
        self.aliases = super().list_aliases()
        self.first = {name: t for name, t in self.first.items() if name not in self.parameters}

    def list_aliases(self) -> dict[str, str]:
        return self.aliases

    def forget_parameters(self) -> None:
        """Releases the first values. On a CPU, bind needs none."""
        for p in self.parameters.values() if self.device == CPU else ():
            p.data = torch.empty(0)
        release_memory()

    def first_values(self) -> dict[str, Any]:
        """Returns the parameters with which the training begins."""
        return {name: p.detach().cpu().numpy() for name, p in self.parameters.items()}

    def find_statistics(self, call: Callable[[], Any] | None) -> dict[str, Any]:
        """Returns the first values of the running statistics, or none if all of them are frozen.

        call computes a loss. Only that shows frozen layers, since loss may call eval().
        Without it they count as trained.
        """
        first = {
            name: buffer.clone()
            for prefix, layer in self.network.named_modules()
            if getattr(layer, "track_running_stats", False)
            for name, buffer in layer.named_buffers(prefix, recurse=False)
        }
        if first and call:
            self.move_network()
            call()
            if all(torch.equal(v, self.network.get_buffer(n).cpu()) for n, v in first.items()):
                return {}
        self.statistics = list(first)
        return {name: value.float().numpy() for name, value in first.items()}

    def constants(self) -> dict[str, Any]:
        """Returns what is not trained, and has to stay as it is: frozen parameters and buffers."""
        frozen = {n: p for n, p in self.network.named_parameters() if not p.requires_grad}
        buffers = {n: b for n, b in self.network.named_buffers() if n not in self.statistics}
        return {**frozen, **buffers}

    def bind(self, request: BindRequest, parameters: mmap.mmap) -> None:
        """Takes the memory with the parameters."""
        self.move_network()
        shapes = {tensor["name"]: tensor["shape"] for tensor in request["tensors"]}
        self.statistics = [name for name in shapes if name not in self.parameters]
        self.memory, self.hash_instead_of_mprotect = parameters, request["hash_instead_of_mprotect"]
        self.vector, self.shapes = wrap_memory(parameters), shapes
        self.state = cut_vector(self.vector, shapes)
        self.place_statistics()
        self.pin = Pin(self.device, READ_ONLY)
        if request["trains"] and not self.hash_instead_of_mprotect:
            self.pin.hold(self.vector)
        if self.device == CPU:
            for name, p in self.parameters.items():
                p.data = self.state[name]
            release_memory()
        self.load_parameters()
        self.load_statistics()
        if not request["trains"]:
            return
        self.start_fused_kernels()
        sizes = {name: t.numel() for name, t in self.state.items()}
        self.gradient.arrange(self.parameters, sizes)
        self.frozen = {n: p for n, p in self.network.named_parameters() if n not in self.parameters}
        self.watch = Watch(self.network, self.device)
        if self.device == CPU and not self.hash_instead_of_mprotect:
            self.watch.protect(self.watch.held.keys() - self.statistics, read_only=self.parameters)
        self.watch.renew()

    def place_statistics(self) -> None:
        """Keeps them in two vectors, before and after a shard, which take one copy each."""
        shapes = {name: self.shapes[name] for name in self.statistics}
        self.before = self.vector[: sum(map(math.prod, shapes.values()))].to(self.device)
        self.written = torch.empty_like(self.before)
        self.state.update(cut_vector(self.before, shapes))
        self.written_parts = list(cut_vector(self.written, shapes).values())

    def load_vectors(self, files: Sequence[int]) -> int:
        """Copies the parameters and the moments to the GPU, and returns their hash."""
        self.vectors, self.parts = None, {}  # the GPU need not hold two states
        vectors = Vectors([wrap_memory(map_memory(f, writable=False)) for f in files], self.device)
        loaded = vectors.hash()
        self.vectors, self.parts = vectors, cut_vector(vectors.parameters, self.shapes)
        return loaded

    def save_vectors(self, files: Sequence[int]) -> None:
        assert self.vectors is not None
        self.vectors.save([wrap_memory(map_memory(file, writable=True)) for file in files])

    def load_parameters(self) -> None:
        """Reads what the last update has written."""
        if self.device != CPU:
            on_device = self.parts or cut_vector(self.vector.to(self.device), self.shapes)
            targets = [p.data for p in self.parameters.values()]
            copy_tensors(targets, [on_device[name] for name in self.parameters])
            if self.statistics:  # they are the first tensors of the vector
                vector = self.vectors.parameters if self.vectors else self.vector
                self.before.copy_(vector[: len(self.before)])
        elif self.hash_instead_of_mprotect:
            drop_writes(self.memory)

    def load_statistics(self) -> None:
        """Gives the layers copies of the statistics: all shards of a step begin with the same."""
        copy_tensors(self.list_statistics(), [self.state[name] for name in self.statistics])

    def list_statistics(self) -> list[torch.Tensor]:
        return [find_tensor(self.network, name) for name in self.statistics]

    def prepare_step(self) -> None:
        """Does nothing: bind has prepared the model."""

    def begin_shard(self, request: ShardRequest) -> None:
        """Prepares parameters and gradient.

        load: the worker has changed the parameters. clear: the gradient in its memory is not 0.
        """
        if request["load"] and (self.hash_instead_of_mprotect or self.device != CPU):
            self.load_parameters()
            self.watch.renew()
        self.load_statistics()
        self.doubts = request["doubts"]
        self.gradients = self.gradient.begin_shard(request["clear"])

    def abandon_shard(self) -> None:
        """Does nothing: each shard loads the statistics."""

    def watch_spans(self, sizes: list[int], tell: Callable[[int], None]) -> None:
        """Lets add_gradient tell which spans of the gradient are complete."""
        if self.device == CPU:
            self.spans = Spans(self.parameters, sizes, tell)

    def add_gradient(
        self, loss: Loss, _: None, early: bool, again: Callable[[], Any]
    ) -> ShardExtra:
        """Adds the gradient to the worker's memory. again calls loss with the same examples."""
        self.run_backward(loss.total, early)
        with torch.no_grad():
            copy_tensors(self.written_parts, self.list_statistics())
        self.check_tensors(again)
        if self.statistics and not self.gradient.words:  # they are the first tensors of the vector
            values = self.read_statistics()
            self.gradient.vector[: len(values)] = values
        return {}

    def read_statistics(self) -> torch.Tensor:
        """Returns the statistics that the last shard has left."""
        values = self.written.to(CPU)
        if self.doubts and not values.isfinite().all():
            raise NotFinite("loss writes NaN or infinity to a running statistic", "loss")
        return values

    def check_tensors(self, again: Callable[[], Any]) -> None:
        """Refuses what loss has done to the model, and the state would not have."""
        for name, t in self.frozen.items():
            if t.requires_grad and t.grad is not None:
                t.requires_grad_(False)
                text = (
                    f"loss computes a gradient for {name}, which model returns frozen, so it would "
                    "never be trained; thaw it in a function update, with what.optimizer.name program"
                )
                raise self.refuse_change(text, name, again)
        for name in self.watch.find_changes():
            if name in self.statistics:
                continue
            self.load_parameters()
            if name in self.parameters:
                text = f"loss changes parameters, first {name}; only the optimizer may do so"
            else:
                text = (
                    f"loss changes {name}, which the state of this job does not have, so the result "
                    f"would depend on the order of the shards; {advise_step('loss')}"
                )
            text += "; with what.optimizer.name program, the state has all tensors of the model"
            raise self.refuse_change(text, name, again)
