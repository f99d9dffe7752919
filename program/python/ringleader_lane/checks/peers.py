"""Stands in for the other processes of a trainer, whose values lie far from those of this one.

The patches are for good, so only a process that is then discarded installs them.
"""

from __future__ import annotations

import functools
import sys
from collections.abc import Callable, Collection
from typing import Any

import torch
from torch.distributed import distributed_c10d as c10d

from ..core.patching import identify, rebind_functions
from ..core.signatures import read_signature
from ..usercode.ownership import find_site
from ..usercode.world import COLLECTIVES, OPERATIONS

FAR = 1000  # times the largest value plus 1
MAX_DIMENSIONS = 8
INDICES = torch.int32, torch.int64


def shift_value(value: Any, direction: int, is_near: bool = False) -> Any:
    """Adds to each number. A factor would not move 0, and a clamp may hide one direction.

    is_near moves integers only a little: they may be sizes to which the caller pads.
    """
    if isinstance(value, torch.Tensor):
        shift: Any = nudge_integers if is_near and value.dtype in INDICES else shift_tensor
        return shift(value.detach(), direction)
    if isinstance(value, dict):
        return {key: shift_value(part, direction, is_near) for key, part in value.items()}
    if type(value) in (list, tuple):
        return type(value)(shift_value(part, direction, is_near) for part in value)
    if type(value) is bool and direction:
        return direction > 0
    if type(value) in (int, float):
        far = value + direction * FAR * (1 + abs(value))
        return nudge_integers(value, direction) if is_near and type(value) is int else far
    return value + "'" * abs(direction) if type(value) is str else value


def shift_tensor(t: torch.Tensor, direction: int) -> torch.Tensor:
    if not direction or not t.numel():
        return t.clone()
    if t.dtype == torch.bool:
        return torch.full_like(t, direction > 0)
    largest = t.abs().nan_to_num(0, 0, 0).max()
    return t + direction * FAR * (1 + largest)


def nudge_integers(value: Any, direction: int) -> Any:
    return value + direction * (2 + abs(value) // 16)


def may_be_shape(t: torch.Tensor) -> bool:
    return t.dim() <= 1 and t.numel() <= MAX_DIMENSIONS


class Peers:
    """This process is the first of its group, and each other one has its values, shifted."""

    def __init__(self, size: int) -> None:
        self.size = size
        self.has_group = False  # torch.distributed says that it is initialized
        self.direction = 0
        self.is_near = False  # see shift_value
        self.shifted: Collection[str] = ()  # the stacks of the sites at which values differ
        self.lines: dict[str, str] = {}  # of the sites that have got a value, by stack
        self.guards: set[str] = set()  # the stacks that have asked for a group before a collective
        self.last_question = ""

    def choose_direction(self) -> int:
        """Records the site of the present call, and returns the direction of its shift."""
        site = find_site()
        self.lines[site.stack] = site.line.describe()
        return self.direction if site.stack in self.shifted else 0

    def list_values(self, own: Any, is_near: bool = False) -> list[Any]:
        """Returns the value of each process."""
        direction = self.choose_direction()
        if self.has_group:
            self.guards.add(self.last_question)
        others = [shift_value(own, direction, is_near or self.is_near) for _ in range(1, self.size)]
        return [shift_value(own, 0), *others]

    def install(self) -> None:
        stand_ins: dict[int, object] = {}
        for name in COLLECTIVES if OPERATIONS in sys.modules else ():
            plain = getattr(sys.modules[OPERATIONS], name)
            stand_ins[identify(plain)] = functools.partial(self.call_accelerate, name, plain)
        for module, functions in self.list_functions().items():
            for name, function in functions.items():
                if plain := getattr(sys.modules.get(module), name, None):
                    stand_ins[identify(plain)] = functools.partial(self.call_torch, plain, function)
        rebind_functions(stand_ins)

    def call_accelerate(
        self, name: str, plain: Callable[..., Any], *arguments: object, **keywords: object
    ) -> object:
        own = plain(*arguments, **keywords)
        direction = self.choose_direction()
        if not direction:
            return own
        other = shift_value(own, direction, self.is_near)
        if name == "gather":
            return join_tensors(own, other, self.size)
        if name == "gather_object" and type(own) is list:
            return own + other * (self.size - 1)
        if name == "broadcast_object_list":
            own[:] = other
        return other

    def reduce_value(self, own: Any, *_: object, **__: object) -> object:
        """Is reduce of Lightning's strategy."""
        direction = self.choose_direction()
        if not direction or not isinstance(own, torch.Tensor):
            return own
        return own + (shift_value(own, direction, self.is_near) - own.detach())

    def call_torch(
        self,
        plain: Callable[..., object],
        function: Callable[..., object],
        *arguments: object,
        **keywords: object,
    ) -> object:
        """function gets the first parameters of plain, by position."""
        if not self.has_group:
            return plain(*arguments, **keywords)
        given = read_signature(plain).bind(*arguments, **keywords)
        count = len(read_signature(function).parameters)
        return function(*list(given.arguments.values())[:count])

    def list_functions(self) -> dict[str, dict[str, Callable[..., object]]]:
        """Returns the stand-ins by module. A call of any other function fails without a group."""
        plain: dict[str, Callable[..., object]] = {
            "is_initialized": self.answer_question,
            "get_world_size": lambda: self.size,
            "get_rank": lambda: abs(self.choose_direction()),
            "get_backend": lambda: "gloo",
            "barrier": lambda: None,
            "all_gather": self.gather_into_list,
            "all_gather_into_tensor": self.gather_into_tensor,
            "all_gather_object": self.gather_objects,
            "all_reduce": self.replace_tensor,
            "broadcast": self.replace_tensor,
            "reduce": self.replace_tensor,
        }
        differentiable: dict[str, Callable[..., object]] = {
            "all_gather": lambda t: (t, *self.list_values(t)[1:]),
            "all_reduce": lambda t: t + (self.list_values(t)[-1] - t.detach()),
        }
        return {c10d.__name__: plain, "torch.distributed.nn.functional": differentiable}

    def answer_question(self) -> bool:
        self.last_question = find_site().stack
        return True

    def gather_into_list(self, outputs: list[torch.Tensor], own: torch.Tensor) -> None:
        for output, value in zip(outputs, self.list_values(own, may_be_shape(own)), strict=True):
            output.data.copy_(value)

    def gather_into_tensor(self, output: torch.Tensor, own: torch.Tensor) -> None:
        values = self.list_values(own, may_be_shape(own))
        output.data.copy_(torch.stack(values).reshape(output.shape))

    def gather_objects(self, outputs: list[object], own: object) -> None:
        outputs[:] = self.list_values(own)

    def replace_tensor(self, own: torch.Tensor) -> None:
        own.data.copy_(self.list_values(own)[-1])


def join_tensors(own: Any, other: Any, size: int) -> Any:
    """Joins two equal structures as Accelerate's gather does."""
    if isinstance(own, torch.Tensor):
        return torch.cat(torch.atleast_1d([own, *[other] * (size - 1)]))
    if isinstance(own, dict):
        return {key: join_tensors(own[key], other[key], size) for key in own}
    return type(own)(join_tensors(*pair, size) for pair in zip(own, other, strict=True))
