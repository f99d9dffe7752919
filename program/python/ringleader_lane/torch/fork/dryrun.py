"""Calls a program's update for the steps before a fork, without gradients, to see what rates it sets.

The process is thrown away afterwards. Optimizers and schedulers that take a metric do not step.
"""

from __future__ import annotations

import contextlib
import copy
import math
import types
import warnings
from collections.abc import Iterator
from typing import Any

import torch
from torch.optim.lr_scheduler import LRScheduler, ReduceLROnPlateau

from ...core.epochs import Epochs
from ...core.errors import is_local
from ...core.functions import Functions
from ...core.messages import DryRun, DryRunRequest
from ...core.seeds import seed_libraries
from ...state.carryover import Fork, is_same
from ...state.keeper import State
from ...state.trees import decode_tree, encode_tree
from ...usercode.ownership import find_caller
from ..parts import Parts
from ..settings import put_inline
from ..states import Path, leave_out_parameters, list_held
from .names import rename_source
from .optimizers import Carrier, Source
from .schedules import is_schedule, list_keys

# A count bounds the work, since a clock would let the machine decide the rate.
MAX_WORK = 1 << 36  # elements that operators return
CALL, STEP = 1 << 12, 1 << 16  # count as so many elements

READING = {"__bool__", "__float__", "__int__", "item", "tolist", "numpy", "__array__"}


class TooLong(BaseException):  # no except clause of the program takes it
    pass


class Observer(torch.overrides.TorchFunctionMode):
    """Counts the work of an update, and sees whether it may act on what training has made."""

    work = 0
    learns = False
    rate: float | None = None  # of the first optimizer, when it was to step

    def add_work(self, work: int) -> None:
        self.work += work
        if self.work > MAX_WORK:
            raise TooLong

    def __torch_function__(self, func: Any, _: Any, args: Any = (), kwargs: Any = None) -> Any:
        is_grad = getattr(func, "__self__", None) is torch.Tensor.grad
        if is_grad or getattr(func, "__name__", "") in READING:
            self.learns |= find_caller().package != "torch"
        result = func(*args, **(kwargs or {}))
        # Operators on lists write to the first one, and may return nothing.
        written = args[0] if args and isinstance(args[0], (list, tuple)) else [result]
        self.add_work(CALL + sum(t.numel() for t in written if isinstance(t, torch.Tensor)))
        return result

    @contextlib.contextmanager
    def mute_steps(self, optimizers: list[Any]) -> Iterator[None]:
        def step(optimizer: Any, *_: Any, **__: Any) -> None:
            # Another library's optimizer may adapt its rate.
            self.learns |= not is_of_torch(optimizer)
            if optimizer is optimizers[0]:
                self.rate = optimizer.param_groups[0].get("lr")

        for o in optimizers:
            is_wrapper = any(isinstance(x, LRScheduler) for x in list_held(o))
            if isinstance(o, torch.optim.Optimizer) and not is_wrapper:
                vars(o)["step"] = types.MethodType(step, o)  # a new scheduler wants a method
        plateau: Any = ReduceLROnPlateau
        plain, plateau.step = plateau.step, lambda *_, **__: setattr(self, "learns", True)
        try:
            yield
        finally:
            plateau.step = plain


def is_of_torch(part: Any) -> bool:
    return type(part).__module__.startswith("torch.optim.")


def make_dry_run(
    functions: Functions,
    network: torch.nn.Module,
    config: Any,
    state: State,
    request: DryRunRequest,
) -> DryRun:
    """Returns groups and schedulers after the steps. With a source, it has that one's settings."""
    functions = copy.copy(functions)
    if source := request["source"]:
        functions.steps, functions.steps_per_epoch = source["steps"], source["steps_per_epoch"]
        functions.first_epoch = source.get("first_epoch")
        are_mappings = isinstance(config, dict) and isinstance(source["config"], dict)
        config = {**config, **source["config"]} if are_mappings else config
        functions.config = config
    try:
        with contextlib.redirect_stdout(None), warnings.catch_warnings(), torch.enable_grad():
            warnings.simplefilter("ignore")  # about a step before that of the optimizer
            parts = Parts(functions.call("optimizer", network, config), network)
            if not functions.has("update") and all(map(is_of_torch, parts.parts.values())):
                return {}  # the job steps each part itself, and schedules.py knows how
            return observe_updates(functions, parts, state, request)
    except TooLong:
        return {"failure": "that would take too long"}
    except Exception as error:
        if is_local(error):
            raise
        return {"failure": f"it raises {type(error).__name__} without gradients"}


def observe_updates(
    functions: Functions, parts: Parts, state: State, request: DryRunRequest
) -> DryRun:
    first = decode_tree(state.tree["first"], lambda number: number)
    now = decode_tree(state.tree["optimizer"], lambda _: None)
    described = rename_source(parts.network, state, None)[0].tree["parts"]
    fork = Fork({"step": request["step"], "reseeded": False, "beginning": None}, Epochs())
    source = Source(first, now, described["classes"], described["groups"], {})
    carrier = Carrier(parts, source, fork, functions.has("update"))
    schedulers = carrier.list_followers()
    if request["source"] and not load_beginning(carrier, schedulers):
        return {"failure": "the source has other schedulers"}
    observer, optimizers = Observer(), carrier.optimizers
    sizes = [len(o.param_groups) for o in optimizers.values()]

    def update(step: int) -> None:
        functions.step = step
        if functions.has("update"):
            functions.call("update", parts.network, parts.returned)
        else:
            parts.step(functions)

    seed_libraries(0)
    observer.add_work(STEP * request["step"])
    with observer.mute_steps(list(optimizers.values())):
        with observer:
            for step in range(request["step"]):
                update(step)
        if sizes != [len(o.param_groups) for o in optimizers.values()]:
            return {"failure": "it adds groups"}
        groups = {p: list(map(leave_out_parameters, o.param_groups)) for p, o in optimizers.items()}
        states = {path: carrier.objects[path].state_dict() for path in schedulers}
        takes_metrics = "metrics" in functions.wanted.get("update", ()) or bool(parts.monitors)
        answer: DryRun = {
            "found": encode_tree((groups, states), "", put_inline),
            "learns": observer.learns or takes_metrics,
        }
        before, observer.rate = parts.read_rate(), None
        with contextlib.suppress(Exception):  # a schedule may end here
            update(request["step"])
        if observer.rate is not None and float(observer.rate) != before:
            answer["rate"] = float(observer.rate)
        answer["overwrites"] = encode_tree(list(find_overwrites(carrier)), "", put_inline)
    return answer


def find_overwrites(carrier: Carrier) -> Iterator[tuple[Path, Path]]:
    """Yields each scheduler that sets rates without regard to the last ones, and its optimizer."""
    for path in carrier.list_followers():
        with contextlib.suppress(Exception):
            for group in (g for o in carrier.optimizers.values() for g in o.param_groups):
                group["lr"] = math.nan
            carrier.objects[path].step()
            for owner, optimizer in carrier.optimizers.items():
                if not any(math.isnan(g["lr"]) for g in optimizer.param_groups):
                    yield path, owner


def load_beginning(carrier: Carrier, schedulers: list[Path]) -> bool:
    """Gives the parts the source's first values. Returns False if their schedules cannot be its."""
    if any(is_schedule(carrier.source.first[name]) for name in carrier.dropped):
        return False
    plateaus = (p for p, x in carrier.objects.items() if isinstance(x, ReduceLROnPlateau))
    had_plateau = any(carrier.find_old(path)[0] for path in plateaus)
    for path in schedulers:
        live, first = carrier.objects[path], carrier.find_old(path)[0]
        if first is None and had_plateau:  # its factor shows in a run without the new scheduler
            live.__class__ = type("Muted", (type(live),), {"step": lambda *_, **__: None})
            continue
        own = live.state_dict()
        if list_keys(first) != list_keys(own):
            return False
        changed = {key: value for key, value in first.items() if not is_same(value, own[key])}
        live.load_state_dict({**own, **changed})  # first lacks the arrays
    for path, optimizer in carrier.optimizers.items():
        if first := carrier.find_old(path)[0]:
            own, began = optimizer.param_groups, first["param_groups"]
            kept: list[Any] = [*own, *({"params": []} for _ in began)]
            own[:] = [{**g, "params": k["params"]} for g, k in zip(began, kept, strict=False)]
    return True
