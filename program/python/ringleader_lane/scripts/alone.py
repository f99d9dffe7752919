"""Lets the code after the training call torch.distributed, as the only process of its group."""

from __future__ import annotations

import contextlib
import os
from collections.abc import Iterator
from typing import Any
from unittest import mock

import torch
from torch.distributed import distributed_c10d as c10d

from ..core.patching import replace_attributes


@contextlib.contextmanager
def offer_group() -> Iterator[None]:
    """Forms a group of one process at the first call that would fail without a group.

    Until then is_initialized() is false, so code that asks first takes its path for one process.
    """
    plain = c10d._get_default_group

    def get_group() -> Any:
        if not c10d.is_initialized():
            with mock.patch.dict(os.environ, GLOO_SOCKET_IFNAME="lo"):
                backend = "cpu:gloo,cuda:nccl" if has_nccl() else "gloo"
                store = torch.distributed.HashStore()  # type: ignore[attr-defined]
                c10d.init_process_group(backend, store=store, rank=0, world_size=1)
        return plain()

    def destroy_group(group: Any = None) -> None:
        if c10d.is_initialized():
            c10d.destroy_process_group(group)

    with (
        replace_attributes(c10d, _get_default_group=get_group),
        replace_attributes(torch.distributed, destroy_process_group=destroy_group),
    ):
        yield


def has_nccl() -> bool:
    return c10d.is_nccl_available() and torch.cuda.is_initialized()
