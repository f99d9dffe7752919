"""The tensors of a torch.nn.Module: their names, bytes and hashes."""

from __future__ import annotations

import itertools
import math
import mmap
import operator
import os
import warnings
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from typing import Any, ClassVar

import torch

from ..core.errors import Refused
from ..core.fingerprint import split_tensor
from ..core.memory import hash_memory, view_memory
from ..core.tensorfile import OPTIMIZER, TYPES, Stored
from .bulk import CPU, view_bytes
from .devicehash import begin_hashes

MAX_THREADS, THREAD_BYTES = 8, 16 << 20  # that hash a model, and the least that each gets

Tensors = dict[str, torch.Tensor]
Visit = Callable[[torch.Tensor, memoryview], None]

chain = itertools.chain.from_iterable
read_members = operator.attrgetter("_modules", "_parameters", "_buffers")
read_unsaved = operator.attrgetter("_non_persistent_buffers_set")


def is_strided(t: torch.Tensor) -> bool:
    return t.layout == torch.strided and not t.is_nested


class Layout:
    """The layers and tensors of a model, by name. Callers must not change its dicts.

    It follows from what the layers hold under which keys. Comparing that runs in C, and takes a
    fraction of the time of PyTorch's recursive generators.
    """

    latest: ClassVar[Layout | None] = None

    def __init__(self, network: torch.nn.Module) -> None:
        self.network, self.layers = network, dict(network.named_modules())
        self.parameters = dict(network.named_parameters())
        self.stored: Tensors = {}  # see list_tensors
        self.others: Tensors = {}
        seen = set()
        for prefix, layer in self.layers.items():
            for key, t in (*layer._parameters.items(), *layer._buffers.items()):
                if t is not None and id(t) not in seen:
                    seen.add(id(t))
                    is_stored = is_strided(t) and key not in layer._non_persistent_buffers_set
                    kind = self.stored if is_stored else self.others
                    kind[f"{prefix}.{key}" if prefix else key] = t
        # A script module has wrappers in the place of dicts. Its layout is read anew each time.
        holders = chain(map(read_members, self.layers.values()))
        self.is_plain = all(isinstance(holder, dict) for holder in holders)
        self.keys, self.members = self.list_members() if self.is_plain else ([], [])

    def list_members(self) -> tuple[list[Any], list[Any]]:
        holders = list(chain(map(read_members, self.layers.values())))
        unsaved = list(map(read_unsaved, self.layers.values()))
        filled = list(filter(None, holders))
        keys = [
            *map(len, holders),
            *map(len, unsaved),
            *chain(filled),
            *chain(filter(None, unsaved)),
        ]
        return keys, list(chain(map(dict.values, filled)))

    def is_current(self) -> bool:
        if not self.is_plain:
            return False
        keys, members = self.list_members()
        return keys == self.keys and all(map(operator.is_, members, self.members))


def read_layout(network: torch.nn.Module) -> Layout:
    """Returns the same object for as long as the model has the same layers and tensors."""
    layout = Layout.latest
    if layout is None or layout.network is not network or not layout.is_current():
        layout = Layout.latest = Layout(network)
    return layout


def name_layers(network: torch.nn.Module) -> dict[str, torch.nn.Module]:
    """Is named_modules(prefix="model")."""
    layers = read_layout(network).layers.items()
    return {f"model.{name}" if name else "model": layer for name, layer in layers}


def list_tensors(network: torch.nn.Module) -> tuple[Tensors, Tensors]:
    """Returns the parameters and buffers that state_dict has, and the other buffers.

    A tensor with several names has only the first. Sparse and jagged ones count as others: no
    checkpoint has them, so they must keep their first values.
    """
    layout = read_layout(network)
    return dict(layout.stored), dict(layout.others)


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


def find_place(network: torch.nn.Module, name: str) -> tuple[Any, str]:
    """Returns the dict that has a parameter or a buffer, and its key. get_buffer is much slower."""
    *path, key = name.split(".")
    layer: Any = network
    for part in path:
        layer = layer._modules[part]
    return layer._buffers if key in layer._buffers else layer._parameters, key


def find_tensor(network: torch.nn.Module, name: str) -> torch.Tensor:
    holder, key = find_place(network, name)
    found: torch.Tensor = holder[key]
    return found


def replace_tensor(network: torch.nn.Module, name: str, value: torch.Tensor) -> None:
    """Gives a parameter or a buffer other memory."""
    holder, key = find_place(network, name)
    if holder[key].grad_fn is not None:
        holder[key] = value  # .data would keep the graph
    else:
        holder[key].data = value


def dense_strides(t: torch.Tensor) -> tuple[int, ...]:
    """Returns the strides of a copy without gaps that has the memory format of t."""
    return tuple(torch.empty_like(t, device="meta").stride())


def is_dense(t: torch.Tensor) -> bool:
    is_usual = t.is_contiguous() or t.is_contiguous(memory_format=torch.channels_last)
    return bool(is_usual or t.stride() == dense_strides(t))


def wrap_memory(memory: mmap.mmap, dtype: torch.dtype = torch.float32) -> torch.Tensor:
    with warnings.catch_warnings():
        warnings.simplefilter("ignore")  # about memory that cannot be written to
        return torch.frombuffer(memory, dtype=dtype)


def cut_vector(vector: torch.Tensor, shapes: dict[str, list[int]]) -> Tensors:
    """Returns the tensors that lie one behind the other in a vector."""
    parts = vector.split([math.prod(shape) for shape in shapes.values()]) if shapes else ()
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
    return view_bytes(make_dense(t))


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
    return begin_hashing(list(tensors), device, visit)()


def begin_hashing(
    tensors: list[torch.Tensor], device: torch.device, visit: Visit = lambda *_: None
) -> Callable[[], list[int]]:
    """Is hash_tensors for the present values, but only a call of the result waits for a GPU."""
    if not all(map(is_strided, tensors)):
        hashes = [sum(hash_tensors(split_tensor(t), device, visit)) for t in tensors]
    elif device == CPU:
        hashes = hash_on_host(tensors, visit)
    else:
        read = begin_hashes(list_dense(tensors, device), wants_total=False)
        return lambda: read()[0]
    return lambda: hashes


def list_dense(tensors: Iterable[torch.Tensor], gpu: torch.device) -> list[torch.Tensor]:
    """Returns strided tensors without gaps, on a GPU."""
    return [make_dense(t if t.is_cuda else t.detach().to(gpu)) for t in tensors]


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
