"""What all programs with a torch.nn.Module have in common, whoever updates them."""

from __future__ import annotations

import linecache
import os
import traceback
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext
from typing import Any, TypeVar

import numpy
import torch

from ..core.corrections import CPU_TENSORS, GPU_DEFAULT, Corrections, needs_correction
from ..core.errors import Refused, find_function, lacks_memory
from ..core.functions import Functions, Loss, split_loss
from ..core.gpu import is_gpu_broken
from ..core.libraries import note_wrapped
from ..core.messages import Outline
from ..core.patching import replace_attributes
from ..core.tensorfile import Stored
from ..step.spans import Spans
from .batches import select_batch
from .bulk import CPU
from .export import outline_state_dict
from .fusedcheck import start_kernels
from .gradient import TorchGradient
from .moving import MoveInLoss, MoveStrays, compute_on, default_to_gpu, move_batch, move_in_update
from .notes import check_outsiders, check_views, list_views
from .rows import note_sparse
from .tensors import (
    can_store,
    hash_tensors,
    is_strided,
    list_aliases,
    list_tensors,
    move_module,
    store_tensor,
)
from .watch import find_line, refuse_resize

T = TypeVar("T")
REPEATED = (
    "some shards use a tensor of the CPU on the GPU, which the first ones did not, so each of them "
    "is computed twice; to save that time, move the tensor or register it as a buffer"
)

torch.set_num_threads(1)
torch.set_num_interop_threads(1)
# With TORCHINDUCTOR_DETERMINISTIC, which the worker sets, this is use_deterministic_algorithms.
# That function imports the compiler, which takes a second.
torch.set_deterministic_debug_mode("error")
# Filling new memory would cost time in each operator.
torch.utils.deterministic.fill_uninitialized_memory = False  # type: ignore[attr-defined]


def refuse_scaling(scaler: Any, outputs: Any) -> Any:
    """Takes the place of GradScaler.scale.

    Only update could change the scale, so the lanes would go on with the first one.
    """
    if scaler.is_enabled():
        raise Refused(
            "loss uses a GradScaler, which is not possible: a job skips no step, and its shards "
            "would not learn of a new scale; want torch.autocast with dtype=torch.bfloat16, "
            "which needs none",
            "loss",
        )
    return outputs


Scaler: Any = getattr(torch.amp, "GradScaler", torch.cuda.amp.GradScaler)  # before PyTorch 2.3
Scaler.scale = refuse_scaling


class TorchModel:
    """A program with model(config) and loss(model, batch).

    The process that opens the program uses no GPU, since its copies could not use one then. So the
    module is made on the CPU, and a copy moves it.
    """

    function = "loss"  # computes the loss
    has_recipe = False  # the program has its own optimizer
    is_bare = False  # see call_bare, like the next two
    has_moved = has_repeated = False

    def __init__(self, functions: Functions, config: Any, device: str) -> None:
        """device is the name of a torch.device."""
        self.functions, self.device = functions, torch.device(device)
        self.network = functions.call("model", config)
        if not isinstance(self.network, torch.nn.Module):
            raise Refused(
                f"model returned a {type(self.network).__name__}; want a torch.nn.Module", "model"
            )
        resting = [layer for layer in self.network.modules() if not layer.training]
        # Frozen parts keep their mode, but the bits of jobs with a built-in optimizer must stay.
        kept = list_frozen_parts(self.network) if self.has_recipe else []
        was_training = self.network.training
        if not (functions.has_trainer() and functions.owner.keeps_modes):
            self.network.train()
            for layer in kept:
                layer.eval()
        # with the function that each is about
        self.notes = note_woken(self.network, resting) if was_training else []
        self.notes += note_unstored(self.network)
        self.notes += [] if functions.has_trainer() else note_wrapped(self.network)
        named = self.network.named_parameters()
        self.parameters: dict[str, torch.Tensor] = {n: p for n, p in named if p.requires_grad}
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
        self.first = {name: t.detach() for name, t in list_tensors(self.network)[0].items()}
        moved = functions.owner.views.list_ids() if functions.has_trainer() else ()
        self.views = [*list_views(functions.module, self.network, functions.has("update"), moved)]
        self.gradient = TorchGradient(self.device, is_padded=self.has_recipe)
        self.gradients: dict[str, torch.Tensor] = {}  # .grad of the parameters in this shard
        self.doubts = False  # see ShardRequest
        self.spans: Spans | None = None  # set in a lane

    def describe_versions(self) -> str:
        """Names what decides the bits of a gradient."""
        if self.device.type == "cuda":
            return f"torch {torch.__version__} {torch.cuda.get_device_name()}"
        return f"torch {torch.__version__} {torch.backends.cpu.get_cpu_capability()}"

    def list_frozen(self) -> dict[str, Stored]:
        """Returns the first values of the tensors of state_dict that are not trained."""
        frozen = {name: t for name, t in self.first.items() if name not in self.parameters}
        return {name: store_tensor(t) for name, t in frozen.items() if can_store(t)}

    def list_aliases(self) -> dict[str, str]:
        return {a: n for a, n in list_aliases(self.network).items() if can_store(self.first[n])}

    def outline_export(self) -> Outline:
        return outline_state_dict(self.network)

    def note_dropped(self, call: Callable[[], tuple[Loss, Any]]) -> None:
        """Looks for what a plain loop would train and a job does not. call computes a shard."""
        functions = self.functions
        self.notes += check_views(self.views, self.network, lambda: call()[0].total)
        optimizer = functions.owner.parts.optimizer if functions.has_trainer() else None
        self.notes += check_outsiders(functions.module, self.network, call()[0].total, optimizer)

    def move_network(self) -> None:
        if self.device.type == "cuda" and not torch.cuda.is_available():
            raise Refused(
                f"cannot use the GPU: torch {torch.__version__} finds none; "
                "install a PyTorch with CUDA for how.python",
                local=True,
            )
        if self.device != CPU:
            move_module(self.network, self.device)

    def start_fused_kernels(self) -> None:
        """Follows move_network in a process that trains."""
        start_kernels(self.device, self.functions.tell_note)

    def advise_sparse(self) -> None:
        """Makes the next gradients add a note if one of them is sparse."""
        note_sparse(self.parameters, self.notes, self.function, self.gradient.is_gathered)

    @contextmanager
    def make_tensors(self) -> Iterator[None]:
        """Lets the program make new tensors where the network is, and use those of the CPU."""
        if self.device == CPU:
            yield
            return
        torch.backends.cudnn.benchmark = False  # it would choose kernels by their time
        if not needs_correction(GPU_DEFAULT):
            with compute_on(self.device):
                yield
            return
        mode = MoveInLoss(self.device, trains=True)
        try:
            with default_to_gpu(), nullcontext() if self.is_bare else mode:
                yield
        finally:
            self.has_moved |= mode.has_moved
            if mode.has_moved:
                Corrections.relevant.add(CPU_TENSORS)

    def call_bare(self, call: Callable[[], T], repeat: Callable[[], T]) -> T:
        """Calls a shard's loss without a mode, and repeats it with the mode if it fails.

        The job decides whether there is a first attempt, and the shard whether it fails. What this
        process has computed before decides nothing. repeat must first undo the attempt.
        """
        if self.device == CPU or Corrections.applied & {GPU_DEFAULT, CPU_TENSORS} != {GPU_DEFAULT}:
            return call()
        attributes = [(vars(layer), vars(layer).copy()) for layer in self.network.modules()]
        try:
            with replace_attributes(self, is_bare=True):
                return call()
        except Exception as error:  # a library may have wrapped PyTorch's
            if isinstance(error, Refused) or lacks_memory(error) or is_gpu_broken():
                raise
            traceback.clear_frames(error.__traceback__)  # they hold the activations
            failure, self.has_moved = error, False
        for own, saved in attributes:  # a cache may have recorded a growth that then failed
            own.clear()
            own.update(saved)
        result = repeat()
        if not self.has_moved:
            raise failure  # a fault that may pass, after which only a new process is trusted
        if not self.has_repeated:
            self.has_repeated = True
            self.functions.tell_note(
                f"{find_function(self.functions.module.__file__ or '', self.function)}: {REPEATED}"
            )
        return result

    def move_strays(self, trains: bool) -> AbstractContextManager[Any]:
        """Is make_tensors for a function whose new tensors are on the CPU."""
        if self.device == CPU:
            return nullcontext()
        return move_in_update(self.device) if trains else MoveStrays(self.device)

    def collate(self, examples: list[Any]) -> Any:
        return torch.utils.data.default_collate(examples)

    def select_batch(self, data: Any, indices: list[int]) -> Any:
        return select_batch(data, indices)

    def call(self, batch: Any) -> tuple[Loss, Any]:
        if self.device != CPU:
            batch = move_batch(batch, self.device)
        with self.make_tensors():
            return self.check_loss(self.call_function("loss", batch)), None

    def call_function(self, function: str, argument: Any) -> Any:
        """Calls a function of the program that takes the module and may write its buffers."""
        try:
            return self.functions.call(function, self.network, argument)
        except RuntimeError as error:
            refuse_resize(error, self.network, function)
            raise

    def check_loss(self, answer: Any) -> Loss:
        loss = split_loss(answer, self.function)
        if not isinstance(loss.total, torch.Tensor) or loss.total.numel() != 1:
            what = f"a {type(loss.total).__name__}"
            if isinstance(loss.total, torch.Tensor):
                what = f"a tensor of shape {list(loss.total.shape)}"
            raise Refused(
                f"{self.function} returned {what}; "
                "want one number, summed over the examples, or (sum, count)",
                self.function,
            )
        return loss

    def run_backward(self, total: torch.Tensor, early: bool) -> None:
        """Adds to the gradients. early: the worker learns of each span that is complete."""
        if not total.requires_grad:
            raise Refused(
                f"{self.function} returned a number that depends on no parameter; "
                "want no torch.no_grad() and no .item()",
                self.function,
            )
        self.run_graph([total], None, early)

    def run_graph(
        self, roots: list[torch.Tensor], gradients: list[torch.Tensor] | None, early: bool
    ) -> None:
        """Is run_backward for tensors of any shape, whose gradients are given."""
        if self.spans:  # a second gradient that has gone to a decoy was not counted
            self.spans.watch(early and self.gradient.may_bypass)
        # torch.utils.checkpoint computes parts of loss again. Tensor.backward would end the mode.
        with self.make_tensors():
            self.gradient.run_backward(
                lambda: torch.autograd.backward(roots, gradients),
                self.spans.count_bypassed if self.spans else lambda _: None,
                roots,
            )
        if self.spans:
            self.spans.watch(False)
        for name, gradient in self.gradients.items():
            if name in self.parameters and self.parameters[name].grad is not gradient:
                raise Refused(
                    f"{self.function} replaced the gradient of {name}; "
                    "want no zero_grad() and no assignment to .grad",
                    self.function,
                )

    def checksum_gradient(self) -> int:
        return hash_tensors([self.gradient.vector], self.device)[0]

    def refuse_change(self, text: str, name: str, again: Callable[[], Any]) -> Refused:
        """Returns an error at the line of loss that changes a tensor. again calls loss."""
        file = os.fspath(self.functions.module.__file__ or "")
        line = find_line(self.network, name, file, again)
        layer = self.network.get_submodule(name.rpartition(".")[0])
        if getattr(layer, "max_norm", None) or "max_norm" in linecache.getline(file, line or 0):
            text = (
                f"{self.function} changes {name}, because max_norm rescales the rows that a shard looks up; "
                "want no max_norm, and weight.data.renorm_(2, 0, limit) in a function update, or "
                f"vectors that {self.function} normalizes"
            )
        return Refused(text, self.function, line=line)

    def evaluate(self, config: Any) -> Any:
        self.network.eval()
        torch.backends.cudnn.benchmark = False
        with torch.no_grad(), self.move_strays(trains=False):
            return self.functions.call("evaluate", self.network, config)

    def export(self, directory: str) -> None:
        self.network.eval()
        with torch.no_grad():
            self.functions.call("export", self.network, directory)

    def embed(self, function: str, argument: Any) -> Any:
        """Returns what users or items returns, as a numpy array."""
        if isinstance(argument, numpy.ndarray):
            argument = torch.from_numpy(argument).to(self.device)
        self.network.eval()
        with torch.no_grad(), self.make_tensors():
            return self.functions.call(function, self.network, argument).detach().cpu().numpy()


def list_frozen_parts(network: torch.nn.Module) -> list[torch.nn.Module]:
    """Returns the frozen parts in eval mode, such as a teacher, whose parents are in train mode."""
    children = (
        child for layer in network.modules() if layer.training for child in layer.children()
    )
    return [
        child
        for child in children
        if not child.training and {p.requires_grad for p in child.parameters()} == {False}
    ]


def note_unstored(network: torch.nn.Module) -> list[tuple[str, str]]:
    """Names the tensors that state_dict has, and checkpoints do not."""
    text = "in a sparse or jagged layout, which checkpoints and exports leave out"
    return [
        ("model", f"model has {name} {text}; load an export with strict=False")
        for prefix, layer in network.named_modules()
        for name, t in layer.named_buffers(prefix, recurse=False)
        if not is_strided(t) and name.rpartition(".")[2] not in layer._non_persistent_buffers_set
    ]


def note_woken(network: torch.nn.Module, resting: list[torch.nn.Module]) -> list[tuple[str, str]]:
    """Names layers that have left eval mode, if that mode changes what they do."""
    known = set(resting)
    woken = [
        f"the {type(layer).__name__} {name}"
        for name, layer in network.named_modules()
        if layer.training and layer in known
        if getattr(layer, "track_running_stats", False) or "Dropout" in type(layer).__name__
    ]
    more = f" and {len(woken) - 1} more layers" if len(woken) > 1 else ""
    text = "in eval() mode, and the job calls train(); to freeze a layer, call its eval() in loss"
    return [("model", f"model returns {first}{more} {text}") for first in woken[:1]]
