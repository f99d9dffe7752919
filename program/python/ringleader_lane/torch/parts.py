"""What the function optimizer of a PyTorch program returns, and its state."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from typing import Any

import numpy
import torch

from ..core.epochs import Epochs
from ..core.errors import Refused, is_local
from ..core.functions import Functions
from ..core.signatures import read_signature
from ..core.tensorfile import Stored, load_array, store_array
from ..state.keeper import ArrayTable, Place
from ..state.trees import refuse_value
from .intervals import is_setting, read_intervals, read_monitors
from .tensors import can_store, dense_strides, load_tensor, store_tensor

# Attributes of torch.optim.Optimizer that state_dict has under other names, or that only serve a
# warning.
OF_OPTIMIZER = ("state", "param_groups", "defaults", "_step_count", "_opt_called")


class Parts:
    """Optimizers, schedulers and other objects with state_dict and load_state_dict."""

    def __init__(self, returned: Any, network: torch.nn.Module) -> None:
        self.returned, self.network = returned, network
        self.parts = dict(list_parts(returned, ""))
        self.optimizers = {n: p for n, p in self.parts.items() if hasattr(p, "param_groups")}
        self.has_scheduler = any(hasattr(part, "optimizer") for part in self.parts.values())
        self.intervals = read_intervals(returned)
        self.monitors = read_monitors(returned)

    def follow_metrics(self, metrics: dict[str, float] | None) -> None:
        """Steps the schedulers that have a monitor, if the step has had a validation."""
        for part in self.parts.values():
            if metrics and id(part) in self.monitors:
                part.step(metrics[self.monitors[id(part)]])

    def check_steps(self, functions: Functions) -> None:
        """Refuses a scheduler whose step() will fail for lack of an argument, maybe after hours."""
        for part in self.parts.values():
            interval = self.intervals.get(id(part))
            if not interval or (id(part) in self.monitors and functions.validates):
                continue
            first = interval.frequency * (functions.steps_per_epoch if interval.by_epoch else 1)
            is_reached = 0 < first <= functions.steps
            if not is_reached or not interval.is_due(first - 1, Epochs(functions.steps_per_epoch)):
                continue
            if needs_argument(getattr(part, "step", None)):
                raise Refused(
                    f"optimizer returned a {type(part).__name__} whose step() needs an argument; "
                    'want a "monitor" beside it and what.validate.every, or a function update',
                    "optimizer",
                )

    def step(self, functions: Functions) -> None:
        """Is the update of a program that has no function update."""
        stepping = [part for part in self.parts.values() if hasattr(part, "step")]
        if not stepping:
            raise Refused(
                "optimizer returned nothing with step(); want a function update", "optimizer"
            )
        for part in stepping:
            interval = self.intervals.get(id(part))
            if id(part) in self.monitors and functions.validates:
                continue
            if interval and not interval.is_due(functions.step, functions.describe_epochs()):
                continue
            try:
                part.step()
            except Exception as error:
                advice = "a function update can call it in another way"
                if isinstance(part, torch.optim.lr_scheduler.ReduceLROnPlateau):
                    advice += ', or return {"scheduler": ..., "monitor": NAME} and set what.validate.every'
                raise Refused(
                    f"optimizer returned a {type(part).__name__} whose step() raises "
                    f"{type(error).__name__}: {' '.join(str(error).split())}; {advice}",
                    "optimizer",
                    local=is_local(error),
                ) from error

    def read_rate(self) -> float | None:
        """Returns the learning rate of the first group of parameters."""
        rates = (g.get("lr") for o in self.optimizers.values() for g in o.param_groups)
        rate = next(rates, None)
        return float(rate) if isinstance(rate, (int, float, torch.Tensor)) else None

    def list_known(self) -> set[int] | None:
        """Returns the ids of the optimizers' parameters, or None if no part has any."""
        groups = [g for o in self.optimizers.values() for g in o.param_groups]
        return {id(p) for g in groups for p in g["params"]} if groups else None

    def list_attributes(self) -> dict[str, Any]:
        return {
            f"{type(part).__name__}.{key}"
            + (f" of part {name}" if len(self.parts) > 1 else ""): value
            for name, part in self.parts.items()
            for key, value in getattr(part, "__dict__", {}).items()
            if name not in self.optimizers or key not in OF_OPTIMIZER
        }

    def describe(self) -> dict[str, Any]:
        """Returns the class of each part, and the parameters in each group of an optimizer."""
        names = {id(p): name for name, p in self.network.named_parameters()}
        return {
            "classes": {name: type(part).__name__ for name, part in self.parts.items()},
            "groups": {
                name: [[names.get(id(p)) for p in group["params"]] for group in o.param_groups]
                for name, o in self.optimizers.items()
            },
        }

    def read_state(self) -> dict[str, Any]:
        return {name: part.state_dict() for name, part in self.parts.items()}

    def write_state(self, state: dict[str, Any], described: dict[str, Any]) -> None:
        own = self.describe()
        if own["classes"] != described["classes"]:
            raise Refused(
                f"optimizer returns {', '.join(own['classes'].values())}, and the checkpoint has the "
                f"state of {', '.join(described['classes'].values())}; want the same, or --start-from",
                "optimizer",
            )
        for name, part in self.parts.items():
            groups = described["groups"].get(name)
            if groups != own["groups"].get(name):  # update has added parameters
                parameters = dict(self.network.named_parameters())
                part.param_groups[:] = [{"params": [parameters[n] for n in g]} for g in groups]
            part.load_state_dict(state[name])
            if type(part).state_dict is torch.optim.Optimizer.state_dict:
                keep_types(part, state[name])

    def copy_views(self, is_borrowed: Callable[[int], bool]) -> None:
        """Gives tensors of the state memory of their own if is_borrowed accepts their address."""
        states = (getattr(p, "state", None) or p.state_dict() for p in self.parts.values())
        pending: list[Any] = list(states)
        while pending:
            value = pending.pop()
            if isinstance(value, torch.Tensor):
                if value.layout == torch.strided and is_borrowed(value.data_ptr()):
                    value.data = value.detach().clone()
            elif isinstance(value, dict):
                pending.extend(value.values())
            elif isinstance(value, (list, tuple)):
                pending.extend(value)


def needs_argument(function: Any) -> bool:
    try:
        signature = read_signature(function, follow_wrapped=False)
    except (TypeError, ValueError):  # it is no function, or a compiled one
        return False
    try:
        signature.bind()
    except TypeError:
        return True
    return False


def list_parts(value: Any, name: str) -> Iterator[tuple[str, Any]]:
    if hasattr(value, "state_dict") and hasattr(value, "load_state_dict"):
        yield name or "0", value
    elif isinstance(value, (Mapping, list, tuple)):
        for key, part in value.items() if isinstance(value, Mapping) else enumerate(value):
            if not (isinstance(value, Mapping) and is_setting(value, key)):
                yield from list_parts(part, f"{name}.{key}" if name else f"{key}")
    elif value is not None:
        raise Refused(
            f"optimizer returned a {type(value).__name__}{name and ' as ' + name}, whose state a "
            "checkpoint cannot store; want objects with state_dict and load_state_dict, alone or in a list or dict",
            "optimizer",
        )


def keep_types(optimizer: torch.optim.Optimizer, state: dict[str, Any]) -> None:
    """Undoes that Optimizer.load_state_dict casts the state to the type of its parameter."""
    numbers = (number for group in state["param_groups"] for number in group["params"])
    parameters = (p for group in optimizer.param_groups for p in group["params"])
    for number, p in zip(numbers, parameters, strict=True):
        if number in state["state"]:
            optimizer.state[p] = move_like(state["state"][number], optimizer.state[p])


def move_like(value: Any, loaded: Any) -> Any:
    """Moves tensors to the devices that load_state_dict has chosen: a run may go on on a GPU."""
    if isinstance(value, torch.Tensor) and isinstance(loaded, torch.Tensor):
        return value.to(loaded.device)
    if type(value) is dict and isinstance(loaded, dict):
        return {key: move_like(part, loaded.get(key)) for key, part in value.items()}
    if type(value) in (list, tuple) and type(loaded) is type(value) and len(loaded) == len(value):
        return type(value)(map(move_like, value, loaded))
    return value


class TensorTable(ArrayTable):
    """The tensors of an optimizer's state. They keep their memory format and kind of device."""

    def __init__(self, device: torch.device, stored: dict[str, Stored] | None = None) -> None:
        super().__init__(stored)
        self.device = device

    def store(self, path: str, array: Any) -> tuple[Stored, Place]:
        if isinstance(array, numpy.ndarray):
            return store_array(array), {"numpy": True}
        if not isinstance(array, torch.Tensor) or not can_store(array):
            raise refuse_value(path, f"a {type(array).__name__} of {array.dtype}")
        place: Place = {"gpu": True} if array.device.type != "cpu" else {}
        if not array.is_contiguous():
            place["strides"] = dense_strides(array)
        return store_tensor(array), place

    def load(self, stored: Stored, place: Place) -> Any:
        if "numpy" in place:
            return load_array(stored)
        t = load_tensor(stored)
        if "strides" in place:
            t = t.new_empty_strided(t.shape, place["strides"]).copy_(t)
        return t.to(self.device) if "gpu" in place else t
