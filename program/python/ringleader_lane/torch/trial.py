"""What checks/trial.py needs of PyTorch."""

from __future__ import annotations

import contextlib
import functools
from collections.abc import Iterator
from typing import Any

import torch

from ..core.functions import Loss
from ..core.sketches import LARGE, Sketches
from .bulk import CPU
from .encoded import ROOT, flatten, unflatten
from .model import TorchModel
from .moving import move_batch
from .tensors import Tensors, replace_tensor

FOLDED_ROWS = 251
MAX_BUFFER = 1 << 20  # elements; a job lets no shard write a larger one cheaply, so few do


class TypeWatch(torch.overrides.TorchFunctionMode):
    """Sees whether an operator returns floats of less than 32 bits."""

    is_coarse = False

    def __torch_function__(self, func: Any, _: Any, args: Any = (), kwargs: Any = None) -> Any:
        result = func(*args, **(kwargs or {}))
        if isinstance(result, torch.Tensor) and result.is_floating_point():
            self.is_coarse |= result.element_size() < 4
        return result


def compute_loss(model: TorchModel, batches: list[Any]) -> Loss:
    """Joins the encoded batches as a job joins its shards, but in one graph."""
    if not model.functions.has_joint_loss():
        return model.call(batches[0])[0]
    parts: list[Tensors] = [{} for _ in batches]
    with model.make_tensors():
        for batch, leaves in zip(batches, parts, strict=True):
            moved = batch if model.device == CPU else move_batch(batch, model.device)
            form = flatten(model.call_function("encode", moved), ROOT, leaves)
        whole = {path: torch.cat([leaves[path] for leaves in parts]) for path in parts[0]}
        return model.check_loss(model.call_function("joint_loss", unflatten(form, whole)))


@contextlib.contextmanager
def lend_model(network: torch.nn.Module) -> Iterator[None]:
    """Gives the model its gradients and buffers back afterwards."""
    gradients = [(p, p.grad) for p in network.parameters()]
    buffers = {n: t for n, t in network.named_buffers() if t.layout == torch.strided}
    values = {n: t.clone() for n, t in buffers.items() if t.numel() <= MAX_BUFFER}
    network.zero_grad()
    try:
        yield
    finally:
        for p, gradient in gradients:
            p.grad = gradient
        for name, value in values.items():
            replace_tensor(network, name, buffers[name])
            buffers[name].data.copy_(value)


def fold_rows(gradient: torch.Tensor) -> Any:
    """Adds a table's rows to a fixed number of rows, so that any two batches can be compared."""
    values = gradient._values().detach().cpu()
    folded = values.new_zeros([FOLDED_ROWS, *values.shape[1:]])
    return folded.index_add_(0, gradient._indices()[0].cpu() % FOLDED_ROWS, values).ravel().numpy()


def differentiate(
    model: TorchModel, batches: list[Any], scale: float, sketches: Sketches | None
) -> tuple[Loss, dict[str, Any], bool]:
    """Returns the loss, the dense gradients times scale, and whether they may be coarse.

    sketches takes the large gradients as autograd completes them. They are None in the result.
    """

    def reduce_gradient(to: Sketches, name: str, p: torch.Tensor) -> None:
        if p.grad is not None and not p.grad.is_sparse:
            to.add(name, p.grad.detach().cpu().reshape(-1).numpy())
            p.grad = None

    with lend_model(model.network), contextlib.ExitStack() as hooks:
        for name, p in model.parameters.items():
            if sketches and p.requires_grad and p.numel() >= LARGE:
                hook = functools.partial(reduce_gradient, sketches, name)
                hooks.enter_context(p.register_post_accumulate_grad_hook(hook))
        with TypeWatch() as watch:
            loss = compute_loss(model, batches)
        with model.make_tensors():
            torch.autograd.backward(loss.total if scale == 1 else loss.total * scale)
        found = {name: p.grad for name, p in model.parameters.items() if p.grad is not None}
    flat = {n: g.detach().cpu().reshape(-1).numpy() for n, g in found.items() if not g.is_sparse}
    reduced = sketches.folded if sketches else {}
    dense = {n: flat.get(n) for n in model.parameters if n in flat or n in reduced}
    rows = {n: fold_rows(g) for n, g in found.items() if g.is_sparse and n not in reduced}
    # A GPU may round the factors of a product to 10 bits.
    return loss, {**dense, **rows}, watch.is_coarse or model.device != CPU


@contextlib.contextmanager
def expose_faults(network: torch.nn.Module) -> Iterator[None]:
    modes = [(layer, layer.training) for layer in network.modules()]
    trained = (p.data for p in network.parameters() if p.requires_grad and p.numel())
    zeros = [t for t in trained if not t[(0,) * t.ndim] and not t.any()]
    draw = torch.Generator().manual_seed(0)
    for t in zeros:
        t.copy_(torch.randn(t.shape, generator=draw) / 10)
    try:
        network.eval()
        yield
    finally:
        for layer, mode in modes:
            layer.training = mode
        for t in zeros:
            t.zero_()


@contextlib.contextmanager
def jitter_parameters(model: TorchModel, bits: int, deviation: float) -> Iterator[None]:
    """Flips bits of the dense parameters, and fills those that are all 0. It needs no copy."""
    draw = torch.Generator().manual_seed(bits)
    with contextlib.ExitStack() as undo:
        for t in (p.data for p in model.gradient.parameters.values()):
            if t.any():
                undo.callback(t.view(torch.int32).bitwise_xor_(bits).bitwise_xor_, bits)
            else:
                undo.callback(t.zero_)
                t.copy_(torch.randn(t.shape, generator=draw) * deviation)
        yield
