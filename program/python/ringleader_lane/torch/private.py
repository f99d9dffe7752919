"""The private names of PyTorch that the trainers and the code for GPUs use."""

from __future__ import annotations

from collections.abc import Sized

import torch
from torch.optim.optimizer import _global_optimizer_post_hooks
from torch.utils import _pytree
from torch.utils.data import DataLoader
from torch.utils.data._utils import worker

from ..core.patching import replace_attributes

tree_leaves, tree_map_only = _pytree.tree_leaves, _pytree.tree_map_only
is_casting = torch._C._is_any_autocast_enabled
OF_SCHEDULER = ("_last_lr", "last_epoch")  # the attributes that tell its progress


def get_stream_handle(ordinal: int) -> int:
    """Returns the driver's handle of this thread's current stream on a GPU."""
    return torch._C._cuda_getCurrentRawStream(ordinal)


def find_top_mode() -> object:
    """Returns the TorchFunctionMode that was entered last, or None."""
    return torch.overrides._get_current_function_mode()


def has_step_hooks(optimizer: torch.optim.Optimizer) -> bool:
    """Tells whether the step of an optimizer calls hooks of its own, or several common ones after it."""
    own = optimizer._optimizer_step_pre_hooks or optimizer._optimizer_step_post_hooks
    return bool(own) or len(_global_optimizer_post_hooks) > 1


def count_hooks(layer: torch.nn.Module) -> list[int]:
    """Counts the forward and backward hooks of a layer, and of its own parameters."""
    hooks: list[Sized | None] = [
        layer._forward_hooks,
        layer._forward_pre_hooks,
        layer._backward_hooks,
    ]
    hooks += [p._backward_hooks for p in layer._parameters.values() if p is not None]
    return [len(x or ()) for x in hooks]


def list_unsaved_buffers(layer: torch.nn.Module) -> dict[str, torch.Tensor | None]:
    """Returns those with persistent=False."""
    return {name: layer._buffers.get(name) for name in sorted(layer._non_persistent_buffers_set)}


def drop_subclass(t: torch.Tensor) -> torch.Tensor:
    with torch._C.DisableTorchFunctionSubclass():
        return t.as_subclass(torch.Tensor)


def unwrap_compiled(network: torch.nn.Module) -> torch.nn.Module:
    """Undoes torch.compile."""
    return getattr(network, "_orig_mod", network)


def start_worker(loader: DataLoader[object]) -> None:
    """Calls worker_init_fn as a loader's only worker would."""
    info = worker.WorkerInfo(id=0, num_workers=1, seed=0, dataset=loader.dataset)
    with replace_attributes(worker, _worker_info=info):
        if loader.worker_init_fn:
            loader.worker_init_fn(0)


def has_begun_cuda() -> bool:
    """Tells whether CUDA has started in this process, or is starting in this thread."""
    starting = getattr(torch.cuda, "_tls", None)
    return bool(torch.cuda.is_initialized()) or hasattr(starting, "is_initializing")
