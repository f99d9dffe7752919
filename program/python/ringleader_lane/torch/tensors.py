"""The tensors of a torch.nn.Module: their names, bytes and hashes."""

from __future__ import annotations

import math
import mmap
import os
import warnings
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor

import torch

from ..core.errors import Refused
from ..core.fingerprint import split_tensor
from ..core.memory import hash_memory, view_memory
from ..core.tensorfile import OPTIMIZER, TYPES, Stored
from .bulk import CPU
from .devicehash import hash_on_device

MAX_THREADS, THREAD_BYTES = 8, 16 << 20  # that hash a model, and the least that each gets

Tensors = dict[str, torch.Tensor]
Visit = Callable[[torch.Tensor, memoryview], None]


def list_tensors(network: torch.nn.Module) -> tuple[Tensors, Tensors]:
    """Returns the parameters and buffers that state_dict has, and the other buffers.

    A tensor with several names has only the first. Sparse and jagged ones count as others: no
    checkpoint has them, so they must keep their first values.
    """
    stored: Tensors = {}
    others: Tensors = {}
    seen = set()
    for prefix, layer in network.named_modules():
        for key, t in (*layer._parameters.items(), *layer._buffers.items()):
            if t is not None and id(t) not in seen:
                seen.add(id(t))
                is_stored = is_strided(t) and key not in layer._non_persistent_buffers_set
                kind = stored if is_stored else others
                kind[f"{prefix}.{key}" if prefix else key] = t
    return stored, others


def is_strided(t: torch.Tensor) -> bool:
    return t.layout == torch.strided and not t.is_nested


def move_module(network: torch.nn.Module, device: torch.device) -> None:
    """Is network.to(device), which would give each layer its own copy of a shared buffer."""
    places = [
        (layer._buffers, key, buffer)
        for layer in network.modules()
        for key, buffer in layer._buffers.items()
    ]
    network.to(device)
    moved: dict[int, torch.Tensor | None] = {}
    for buffers, key, buffer in places:
        buffers[key] = moved.setdefault(id(buffer), buffers[key])


def widen_weights(network: torch.nn.Module) -> str:
    """Converts a model to float32 if it trains narrower weights. Returns their type, or ""."""
    for p in network.parameters():
        if p.requires_grad and p.dtype in (torch.bfloat16, torch.float16):
            narrow = str(p.dtype)
            network.float()
            return narrow
    return ""


def list_aliases(network: torch.nn.Module) -> dict[str, str]:
    """Returns the further names that tensors have in state_dict, with their first names."""
    names = {id(t): name for name, t in list_tensors(network)[0].items()}
    entries = network.state_dict(keep_vars=True).items()
    return {key: names[id(t)] for key, t in entries if names.get(id(t), key) != key}


def replace_tensor(network: torch.nn.Module, name: str, value: torch.Tensor) -> None:
    """Gives a parameter or a buffer other memory."""
    prefix, _, key = name.rpartition(".")
    layer = network.get_submodule(prefix)
    old = layer._buffers[key] if key in layer._buffers else layer._parameters[key]
    assert old is not None
    if key in layer._buffers and old.grad_fn is not None:
        layer._buffers[key] = value  # .data would keep the graph
    else:
        old.data = value


def dense_strides(t: torch.Tensor) -> tuple[int, ...]:
    """Returns the strides of a copy without gaps that has the memory format of t."""
    return tuple(torch.empty_like(t, device="meta").stride())


def is_dense(t: torch.Tensor) -> bool:
    return bool(t.is_contiguous() or t.stride() == dense_strides(t))


def wrap_memory(memory: mmap.mmap, dtype: torch.dtype = torch.float32) -> torch.Tensor:
    with warnings.catch_warnings():
        warnings.simplefilter("ignore")  # about memory that cannot be written to
        return torch.frombuffer(memory, dtype=dtype)


def cut_vector(vector: torch.Tensor, shapes: dict[str, list[int]]) -> Tensors:
    """Returns the tensors that lie one behind the other in a vector."""
    parts = vector.split([math.prod(shape) for shape in shapes.values()])
    return {name: part.view(shapes[name]).data for name, part in zip(shapes, parts, strict=True)}


def make_dense(t: torch.Tensor) -> torch.Tensor:
    """Returns t if its memory has just its values, and else a copy.

    Memory may have gaps, and conj() only sets a flag on a view.
    """
    if t.is_conj() or t.is_neg():
        t = t.detach().resolve_conj().resolve_neg()
    return t if is_dense(t) else t.detach().contiguous()


def flat_bytes(t: torch.Tensor) -> torch.Tensor:
    """Returns the memory of make_dense(t) as uint8."""
    dense = make_dense(t).detach()
    return dense.as_strided([dense.numel()], [1]).view(torch.uint8)


def hash_on_host(tensors: list[torch.Tensor], visit: Visit) -> list[int]:
    """Threads share a large model.

    They must not compute with PyTorch: it sets up each new thread, and fails if two do so at once.
    """
    dense = list(map(make_dense, tensors))
    memories = [view_memory(t.data_ptr(), t.nbytes) for t in dense]

    def hash_and_visit(t: torch.Tensor, memory: memoryview) -> int:
        value = hash_memory(memory)
        visit(t, memory)
        return value

    threads = min(MAX_THREADS, sum(map(len, memories)) // THREAD_BYTES)
    if threads < 2:
        return list(map(hash_and_visit, tensors, memories))
    with ThreadPoolExecutor(min(threads, len(os.sched_getaffinity(0)))) as pool:
        return list(pool.map(hash_and_visit, tensors, memories))


def hash_tensors(
    tensors: Iterable[torch.Tensor], device: torch.device, visit: Visit = lambda *_: None
) -> list[int]:
    """Returns a hash of each tensor. A GPU computes them itself, and has other ones than a CPU.

    On a CPU, visit gets each tensor and its bytes while they are in the cache, on any thread.
    """
    tensors = list(tensors)
    if not all(map(is_strided, tensors)):
        return [sum(hash_tensors(split_tensor(t), device, visit)) for t in tensors]
    if device == CPU:
        return hash_on_host(tensors, visit)
    return hash_on_device(list_memories(tensors, device))


def list_memories(tensors: Iterable[torch.Tensor], device: torch.device) -> list[torch.Tensor]:
    """Returns the bytes of strided tensors, on a device."""
    return [flat_bytes(t if t.device.type == device.type else t.to(device)) for t in tensors]


def can_store(t: torch.Tensor) -> bool:
    return t.layout == torch.strided and str(t.dtype).removeprefix("torch.") in TYPES


def store_tensor(t: torch.Tensor) -> Stored:
    return Stored(
        str(t.dtype).removeprefix("torch."),
        list(t.shape),
        lambda: flat_bytes(t.detach().to(CPU).contiguous()).numpy(),
    )


def load_tensor(stored: Stored) -> torch.Tensor:
    """Returns a new tensor on the CPU."""
    t = torch.empty(stored.shape, dtype=getattr(torch, stored.dtype), device=CPU)
    flat_bytes(t).numpy()[:] = stored.read()
    return t


def load_tensors(
    network: torch.nn.Module, stored: dict[str, Stored], more_rows: bool = False
) -> None:
    """Gives tensors of a module the values of a state. Other tensors and rows keep theirs."""
    tensors = list_tensors(network)[0]
    for name in (name for name in stored if not name.startswith(OPTIMIZER)):
        t, value = tensors.get(name), load_tensor(stored[name])
        if t is not None and t.ndim == value.ndim > 0 and len(t) > len(value) and more_rows:
            t = t[: len(value)]
        if t is None or t.shape != value.shape or t.dtype != value.dtype:
            here = f"no tensor {name}" if t is None else f"{name} as {t.dtype} {list(t.shape)}"
            raise Refused(
                f"model has {here}, and the checkpoint has {value.dtype} {list(value.shape)}; "
                "want the model of the checkpoint",
                "model",
            )
        if is_dense(t):
            t.detach().copy_(value)
        else:  # it may repeat its elements
            replace_tensor(network, name, value.to(t.device))
