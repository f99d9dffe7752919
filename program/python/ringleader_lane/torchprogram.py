"""Programs whose model is a torch.nn.Module."""

from __future__ import annotations

import mmap
from collections.abc import Callable
from contextlib import AbstractContextManager, nullcontext
from types import ModuleType
from typing import Any

import numpy
import torch

from .errors import Refused
from .spans import Spans
from .vectors import CPU, Shapes, Vector, move_batch

torch.set_num_threads(1)
torch.set_num_interop_threads(1)
# use_deterministic_algorithms does the same, and imports the compiler, which takes a second.
torch.set_deterministic_debug_mode("error")
# Filling new memory would cost time in each operator.
torch.utils.deterministic.fill_uninitialized_memory = False


class TorchProgram:
    """A program with model(config) and loss(model, batch).

    The module's parameters are views into a vector, and so are their gradients. The process that
    opens the program uses no GPU, since its copies could not use one then. So the module is made on
    the CPU, and bind moves it.
    """

    function = "loss"  # computes the loss

    def __init__(self, module: ModuleType, config: Any, device: str) -> None:
        """device is the name of a torch.device."""
        self.module, self.device = module, torch.device(device)
        self.network = module.model(config)
        if not isinstance(self.network, torch.nn.Module):
            raise Refused(
                f"model returned a {type(self.network).__name__}; want a torch.nn.Module", "model"
            )
        self.network.train()
        self.parameters = {n: p for n, p in self.network.named_parameters() if p.requires_grad}
        for name, p in self.parameters.items():
            if torch.nn.parameter.is_lazy(p):
                raise Refused(
                    f"model has {name} without a shape; call the module once before you return it",
                    "model",
                )
            if p.dtype != torch.float32 or p.layout != torch.strided or p.device.type != "cpu":
                raise Refused(
                    f"model has {name} as {p.dtype} on {p.device}; want torch.float32 on the CPU",
                    "model",
                )
        if not self.parameters:
            raise Refused("model has no parameters that require a gradient", "model")
        if torch.cuda.is_initialized():
            raise Refused(
                "uses the GPU before loss is called; want data and model on the CPU: "
                "the model and each batch are moved to the GPU"
            )
        self.gradients: dict[str, torch.Tensor] = {}
        self.statistics: list[str] = []  # names of the buffers that are part of the state
        self.spans: Spans | None = None  # set in a lane

    def describe_versions(self) -> str:
        """Names what decides the bits of a gradient."""
        if self.device.type == "cuda":
            return f"torch {torch.__version__} {torch.cuda.get_device_name()}"
        return f"torch {torch.__version__} {torch.backends.cpu.get_cpu_capability()}"

    def first_values(self) -> dict[str, Any]:
        """Returns the parameters with which the training begins."""
        return {name: p.detach().cpu().numpy() for name, p in self.parameters.items()}

    def find_statistics(self, call: Callable[[], Any]) -> dict[str, Any]:
        """Returns the first values of the running statistics, or none if all of them are frozen.

        call computes a loss. Only that shows frozen layers, since loss may call eval().
        """
        first = {
            name: buffer.clone()
            for prefix, layer in self.network.named_modules()
            if getattr(layer, "track_running_stats", False)
            for name, buffer in layer.named_buffers(prefix, recurse=False)
        }
        if first:
            self.move_network()
            call()
        if all(torch.equal(v, self.network.get_buffer(name).cpu()) for name, v in first.items()):
            return {}
        self.statistics = list(first)
        return {name: value.float().numpy() for name, value in first.items()}

    def constants(self) -> dict[str, Any]:
        """Returns what is not trained, and has to stay as it is: frozen parameters and buffers."""
        frozen = {n: p for n, p in self.network.named_parameters() if not p.requires_grad}
        buffers = {n: b for n, b in self.network.named_buffers() if n not in self.statistics}
        return {**frozen, **buffers}

    def move_network(self) -> None:
        if self.device.type == "cuda" and not torch.cuda.is_available():
            raise Refused(
                f"cannot use the GPU: torch {torch.__version__} finds none; "
                "install a PyTorch with CUDA for how.python",
                local=True,
            )
        if self.device != CPU:
            self.network.to(self.device)

    def bind(
        self, shapes: Shapes, parameters: mmap.mmap, gradient: mmap.mmap | None = None
    ) -> None:
        """Takes the memory with the parameters, and the memory to which gradients are added."""
        self.move_network()
        self.statistics = [name for name in shapes if name not in self.parameters]
        self.values = Vector(parameters, self.device)
        self.state = self.values.cut(shapes)
        for name, p in self.parameters.items():
            p.data = self.state[name]
        self.load_statistics()
        if gradient is None:
            return
        self.gradient = Vector(gradient, self.device)
        self.gradients = self.gradient.cut(shapes)
        for name, p in self.parameters.items():
            p.grad = self.gradients[name]

    def load_statistics(self) -> None:
        """Gives the layers copies of the statistics: all shards of a step begin with the same."""
        for name in self.statistics:
            self.network.get_buffer(name).copy_(self.state[name])

    def trained_values(self) -> Any:
        return self.values.values

    def begin_shard(self, load: bool, clear: bool) -> None:
        """Prepares parameters and gradient.

        load: the worker has changed the parameters. clear: the gradient in its memory is not 0.
        """
        if load:
            self.values.load()
        self.load_statistics()
        if clear or self.gradient.is_copy:
            self.gradient.values.zero_()

    def collate(self, examples: list[Any]) -> Any:
        return torch.utils.data.default_collate(examples)

    def call(self, batch: Any, **keywords: int) -> Any:
        if self.device != CPU:
            batch = move_batch(batch, self.device)
        with self.make_tensors():
            return self.module.loss(self.network, batch, **keywords)

    def make_tensors(self) -> AbstractContextManager[Any]:
        """Lets the program make new tensors where the network is."""
        return nullcontext() if self.device == CPU else self.device

    def watch_spans(self, sizes: list[int], tell: Callable[[int], None]) -> None:
        """Lets add_gradient tell which spans of the gradient are complete."""
        self.spans = Spans(self.parameters, sizes, tell)

    def add_gradient(self, answer: Any, early: bool) -> tuple[float, Any]:
        """Returns the loss, and by how much the update divides, if the program says so."""
        is_pair = isinstance(answer, tuple) and len(answer) == 2
        loss, count = answer if is_pair else (answer, None)
        if not isinstance(loss, torch.Tensor) or loss.numel() != 1:
            what = f"a {type(loss).__name__}"
            if isinstance(loss, torch.Tensor):
                what = f"a tensor of shape {list(loss.shape)}"
            raise Refused(
                f"loss returned {what}; want one number, summed over the examples, or (sum, count)",
                "loss",
            )
        if not loss.requires_grad:
            raise Refused(
                "loss returned a number that depends on no parameter; "
                "want no torch.no_grad() and no .item()",
                "loss",
            )
        if self.spans:
            self.spans.watch(early and not self.gradient.is_copy)
        loss.backward()
        if self.spans:
            self.spans.watch(False)
        for name, p in self.parameters.items():
            if p.grad is not self.gradients[name]:
                raise Refused(
                    f"loss replaced the gradient of {name}; "
                    "want no zero_grad() and no assignment to .grad",
                    "loss",
                )
        for name in self.statistics:
            self.gradients[name].copy_(self.network.get_buffer(name))
        self.gradient.store()
        return float(loss.detach().double()), count

    def evaluate(self, config: Any) -> Any:
        self.network.eval()
        with torch.no_grad(), self.make_tensors():
            return self.module.evaluate(self.network, config)

    def embed(self, function: str, argument: Any) -> Any:
        """Returns what users or items returns, as a numpy array."""
        if isinstance(argument, numpy.ndarray):
            argument = torch.from_numpy(argument).to(self.device)
        self.network.eval()
        with torch.no_grad(), self.make_tensors():
            return getattr(self.module, function)(self.network, argument).detach().cpu().numpy()
