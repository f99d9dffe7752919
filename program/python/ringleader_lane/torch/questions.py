"""Lets a program ask about its GPU while it is loaded, as torch.autocast does as a decorator.

Such a question starts CUDA, which would not survive the loader's forks. So a copy of the loader
asks instead. Trainers may also send tensors to the GPU: see lazy_cuda.py.
"""

from __future__ import annotations

import contextlib
import functools
import os
from collections.abc import Callable, Iterator
from types import SimpleNamespace
from typing import ClassVar

import torch

from ..core.copies import call_in_copy
from ..core.patching import replace_attributes
from .private import has_begun_cuda

# Of torch.cuda. The GPU's name and capability come from its properties.
QUESTIONS = "is_bf16_supported", "current_device", "get_device_properties"
PLAIN_TYPES = bool, int, float, str


class Forwarding:
    loader: ClassVar[int] = 0  # the id of the process while it loads a program


def make_picklable(answer: object) -> object:
    if isinstance(answer, PLAIN_TYPES):
        return answer
    fields = {name: getattr(answer, name) for name in dir(answer) if not name.startswith("_")}
    return SimpleNamespace(**{n: x for n, x in fields.items() if isinstance(x, PLAIN_TYPES)})


def forward_question(plain: Callable[..., object]) -> Callable[..., object]:
    """A module may keep the result, which is the plain function outside of the loading."""

    @functools.cache
    def ask_copy(*arguments: object, **keywords: object) -> object:
        return call_in_copy(lambda: make_picklable(plain(*arguments, **keywords)))

    @functools.wraps(plain)
    def ask(*arguments: object, **keywords: object) -> object:
        # A program that moves a tensor there starts CUDA anyway, and PyTorch then asks too.
        if os.getpid() != Forwarding.loader or has_begun_cuda():
            return plain(*arguments, **keywords)
        return ask_copy(*arguments, **keywords)

    return ask


@contextlib.contextmanager
def forward_questions() -> Iterator[None]:
    forwarded = {name: forward_question(getattr(torch.cuda, name)) for name in QUESTIONS}
    with (
        replace_attributes(Forwarding, loader=os.getpid()),
        replace_attributes(torch.cuda, **forwarded),
    ):
        yield
