"""Finds the tensors that code derives from a model which is still on its way to the GPU."""

from __future__ import annotations

import contextlib
import gc
import weakref
from collections.abc import Callable, Iterable, Iterator
from typing import Any

import torch
from torch.utils._pytree import tree_leaves

from .lazy_cuda import Deferral, is_gpu
from .tensors import is_strided


def list_plain(values: Iterable[Any]) -> list[torch.Tensor]:
    return [t for t in values if type(t) in (torch.Tensor, torch.nn.Parameter) and is_strided(t)]


class Derived(torch.overrides.TorchFunctionMode):
    """Follows results through operators, until one asks for "cpu". An example is an average."""

    def __init__(self, network: torch.nn.Module) -> None:
        super().__init__()
        self.network = network
        self.storages = weakref.WeakSet[torch.UntypedStorage]()  # a Parameter wraps a tensor unseen
        self.tensors: list[torch.Tensor] = []

    def list_own(self) -> list[torch.UntypedStorage]:
        tensors = list_plain([*self.network.parameters(), *self.network.buffers()])
        return [t.untyped_storage() for t in tensors]

    def __torch_function__(
        self, func: Callable[..., object], _: object, args: Any = (), kwargs: Any = None
    ) -> object:
        result, given = func(*args, **(kwargs or {})), tree_leaves((args, kwargs))
        read = {t.untyped_storage() for t in list_plain(given)}
        is_derived = any(storage in self.storages for storage in read)
        if func is torch.Tensor.cpu or any(type(x) is str and x == "cpu" for x in given):
            is_same = is_derived and result is args[0]
            return args[0].clone() if is_same else result  # as a GPU would give a copy
        if is_derived or any(map(is_gpu, given)):
            made = {t.untyped_storage() for t in list_plain(tree_leaves(result))}
            self.storages |= made - read
        return result

    @contextlib.contextmanager
    def collect(self) -> Iterator[None]:
        """Finds those that outlive a block. Memory with several tensors stays where it is."""
        if not Deferral.is_active:
            yield
            return
        self.storages.update(self.list_own())
        with self:
            yield
        holders: dict[object, list[torch.Tensor]] = {
            storage: [] for storage in set(self.storages).difference(self.list_own())
        }
        if holders:
            gc.collect()
            for t in list_plain(gc.get_objects()):
                holders.get(t.untyped_storage(), []).append(t)
        self.tensors = [found[0] for found in holders.values() if len(found) == 1]

    def move(self, device: torch.device) -> None:
        for t in self.tensors:
            t.data = t.data.to(device)
