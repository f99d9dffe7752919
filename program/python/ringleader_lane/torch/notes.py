"""Finds what a PyTorch program does in a plain loop, and a job drops."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Collection, Iterator
from types import ModuleType
from typing import Any, NamedTuple

import numpy
import torch
from torch.optim.optimizer import register_optimizer_step_pre_hook

from ..core.objections import add_objection
from ..usercode.hidden import Survey
from .tensors import Tensors, list_tensors


class ArrayFinder(Survey):
    """Finds the tensors and arrays that the layers and the globals of a program hold, by path."""

    def __init__(self, module: ModuleType, network: torch.nn.Module) -> None:
        layers = dict(network.named_modules(prefix="model"))
        super().__init__(module.__file__ or "", layers.values())
        self.arrays: dict[str, Any] = {}
        self.resting: set[int] = set()  # the ids of the parameters of other modules in eval mode
        for name, layer in layers.items():
            # spectral_norm computes its weight anew before each call.
            computed = (getattr(hook, "name", "") for hook in layer._forward_pre_hooks.values())
            skipped = {"_parameters", "_buffers", *computed}
            own = {k: v for k, v in vars(layer).items() if k not in skipped}
            self.add_all(f"{name}.", {**layer._parameters, **layer._buffers, **own})
        self.add_all("", vars(module))

    def add(self, path: str, value: Any, depth: int) -> None:
        if isinstance(value, (torch.Tensor, numpy.ndarray)):
            self.arrays[path] = value
        elif isinstance(value, torch.nn.Module) and id(value) not in self.seen:
            self.seen.add(id(value))
            self.arrays.update(value.named_parameters(path))
            self.arrays.update(value.named_buffers(path))
            self.resting.update(() if value.training else map(id, value.parameters()))
        else:
            super().add(path, value, depth)


def find_range(array: Any) -> tuple[int, int]:
    """Returns the first address of an array's memory, and the one after its last."""
    if isinstance(array, numpy.ndarray):
        first, strides, size = array.ctypes.data, array.strides, array.itemsize
    elif type(array) in (torch.Tensor, torch.nn.Parameter) and array.layout == torch.strided:
        first, size = array.data_ptr(), array.element_size()
        strides = tuple(size * stride for stride in array.stride())
    else:
        return 0, 0
    if 0 in array.shape:
        return 0, 0
    return first, first + size + sum((n - 1) * s for n, s in zip(array.shape, strides, strict=True))


class View(NamedTuple):
    """An array whose memory overlaps with that of one of the model's tensors."""

    path: str
    name: str  # of that tensor
    array: Any
    shares_elements: bool  # and does not only lie between them

    def explain(self) -> str:
        return (
            f"{self.path} shares its memory with {self.name}, and the job separates them, so one "
            "keeps its first values"
        )


VIEW_REMEDY = "want the view made in loss, or one Parameter in both places"


def to_numpy(array: Any) -> Any:
    return array.detach().numpy() if isinstance(array, torch.Tensor) else array


def shares_elements(a: Any, b: torch.Tensor) -> bool:
    with contextlib.suppress(Exception):  # NumPy lacks the type, or gives up
        return bool(numpy.shares_memory(to_numpy(a), to_numpy(b), max_work=1 << 16))
    return False


def list_views(
    module: ModuleType, network: torch.nn.Module, has_update: bool, moved: Collection[int]
) -> Iterator[View]:
    """Finds views of the model's tensors. A job moves the tensors to shared memory, and no view.

    A function update may also write to the tensors that are not trained. moved has the ids of
    views that do move, for the hooks of a trainer.
    """
    stored = list_tensors(network)[0]
    ranges = [(*find_range(t), name) for name, t in stored.items()]
    named = set(moved)
    for path, array in ArrayFinder(module, network).arrays.items():
        begin, end = find_range(array)
        is_held = has_update and path.startswith("model.")
        overlapping = (
            n
            for a, b, n in ranges
            if a < end and begin < b and (is_held or stored[n].requires_grad)
        )
        for name in (n for n in overlapping if stored[n] is not array and id(array) not in named):
            named.update((id(array), id(stored[name])))
            yield View(path, name, array, shares_elements(array, stored[name]))


def affects_loss(view: View, network: torch.nn.Module, compute: Callable[[], torch.Tensor]) -> bool:
    """Tells whether the loss reads a view, once that is separate from the model's tensors."""
    values, usual = to_numpy(view.array), compute().item()
    if compute().item() != usual:
        return False
    begin, end = find_range(view.array)
    with contextlib.ExitStack() as undo:
        for t in list_tensors(network)[0].values():
            first, last = find_range(t)
            if t is not view.array and first < end and begin < last:
                undo.callback(setattr, t, "data", t.data)
                t.data = t.data.clone()
        undo.callback(numpy.copyto, values, values.copy())
        values += numpy.random.default_rng(0).uniform(1, 2, values.shape).astype(values.dtype)
        return bool(compute().item() != usual)


def check_views(
    views: list[View], network: torch.nn.Module, compute: Callable[[], torch.Tensor]
) -> Iterator[tuple[str, str]]:
    """Objects to the views that a loss reads, and yields notes about the others."""
    for view in views:
        is_read = False
        with contextlib.suppress(Exception):
            is_read = view.shares_elements and affects_loss(view, network, compute)
        if is_read:
            add_objection(f"view:{view.path}", "model", view.explain(), VIEW_REMEDY)
        else:
            yield "model", f"{view.explain()}; {VIEW_REMEDY}"


def list_leaves(total: torch.Tensor) -> Iterator[torch.Tensor]:
    """Yields the tensors to which a backward pass gives a gradient."""
    pending: list[Any] = [total.grad_fn]
    seen = {None}
    while pending:
        if (node := pending.pop()) not in seen:
            seen.add(node)
            if hasattr(node, "variable"):
                yield node.variable
            pending += (other for other, _ in node.next_functions)


def check_outsiders(
    module: ModuleType, network: torch.nn.Module, total: torch.Tensor, optimizer: Any
) -> Iterator[tuple[str, str]]:
    """Objects to a parameter that gets a gradient and is not in the model, or yields a note.

    optimizer is that of a trainer, which shows what its library would train, or else None. A module
    in eval mode then counts as a teacher, which no loop trains.
    """
    own, finder = set(map(id, network.parameters())), ArrayFinder(module, network)
    paths = {id(array): path for path, array in finder.arrays.items()}
    outsiders = {
        id(t): paths.get(id(t), f"a parameter of the shape {list(t.shape)}")
        for t in list_leaves(total)
        if id(t) not in own and (isinstance(t, torch.nn.Parameter) or id(t) in paths)
    }
    if optimizer is None:
        meant = outsiders.keys() - finder.resting
    else:
        meant = outsiders.keys() & {id(p) for g in optimizer.param_groups for p in g["params"]}
    if not (names := sorted(outsiders[key] for key in meant or outsiders)):
        return
    more = f" and {len(names) - 1} more" if names[1:] else ""
    reason = (
        f"loss gives a gradient to {names[0]}{more}, which is not trained, since it is no "
        "parameter of the model"
    )
    remedy = "want it in the model, or requires_grad_(False)"
    if meant:
        add_objection(f"parameter:{names[0]}", "loss", reason, remedy)
    else:
        yield "loss", f"{reason}; {remedy}"


class Accumulation:
    """Finds an update that leaves the gradient alone, for the next one to be added to it."""

    NOTE = (
        "update leaves a gradient unused, and the job drops it: gradients do not add up over "
        "steps; to accumulate, step the optimizer in each update, and raise what.shards"
    )

    def __init__(self) -> None:
        self.stepped: list[Any] = []  # the optimizers of the last update

    @contextlib.contextmanager
    def watch_update(self, before_step: Callable[[], None]) -> Iterator[None]:
        def add_optimizer(optimizer: Any, *_: Any) -> None:
            before_step()
            self.stepped.append(optimizer)

        self.stepped = []
        with register_optimizer_step_pre_hook(add_optimizer):
            yield

    def is_left(self, parameters: Tensors, changed: set[str], takes_turns: bool) -> bool:
        """parameters have had a gradient, and the update has written to those in changed.

        takes_turns: the loss knows the step, as that of a GAN does. It may leave a gradient to a
        network whose turn it is not, unless update clears only the others, as a loop that adds does.
        """
        left = {name: p for name, p in parameters.items() if name not in changed}
        if left:
            used = {id(p) for o in self.stepped for g in o.param_groups for p in g["params"]}
            left = {name: p for name, p in left.items() if id(p) not in used}
        if takes_turns and (self.stepped or changed):
            others = (p for name, p in parameters.items() if name not in left)
            if not left or any(map(has_gradient, others)):
                return False
        return any(map(has_gradient, left.values()))


def has_gradient(p: torch.Tensor) -> bool:
    g = p.grad
    return g is not None and bool((g.coalesce().values() if g.is_sparse else g).any())
