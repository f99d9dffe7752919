"""Takes what a script's hooks give their logger, such as images, to the script's own logger.

The hooks of a job get a stand-in, which appends each call to a file. That file is an output of the
job: see ../attributes/written.py. After the training, the script makes the calls again.

The file comes from a store, so it holds only plain values and tensors, and reading it runs no code.
"""

from __future__ import annotations

import functools
import io
import os
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

import numpy
import torch

from ..attributes.folder import Folder

FILE = "calls"  # in Folder.calls
MAX_BYTES = 256 << 20  # the whole file is uploaded with each checkpoint
HEADER = 8  # bytes before each call, with its size

PLAIN = (bool, int, float, str)


class Call(NamedTuple):
    step: int
    names: tuple[str, ...]  # of the attributes that lead from the logger to the function
    arguments: Any
    keywords: Any


class Method:
    """Stands for an attribute of a logger, or for an attribute of that."""

    def __init__(self, take: Callable[..., None], *names: str) -> None:
        self._take, self._names = take, names

    def __getattr__(self, name: str) -> Method:
        if name.startswith("_"):
            raise AttributeError(name)
        return Method(self._take, *self._names, name)

    def __call__(self, *arguments: object, **keywords: object) -> None:
        self._take(self._names, arguments, keywords)

    def __getitem__(self, key: object) -> Method:
        return Method(self._take, *self._names, "__getitem__")  # a call of it is noted as lost

    def __setitem__(self, key: object, value: object) -> None:
        self._take((*self._names, "__setitem__"), (key, value), {})


def encode_value(value: Any) -> object:
    """Gives each value a label. Raises TypeError for one that the file cannot hold."""
    if isinstance(value, torch.Tensor):
        return "tensor", value.detach().to("cpu", copy=True).as_subclass(torch.Tensor)
    value = value.item() if isinstance(value, numpy.generic) else value
    if isinstance(value, numpy.ndarray):
        return "array", torch.from_numpy(value.copy())
    if isinstance(value, dict):
        return "dict", [encode_value(pair) for pair in value.items()]
    if isinstance(value, (list, tuple)):
        label = "list" if isinstance(value, list) else "tuple"
        return label, list(map(encode_value, value))
    if value is None:
        return "plain", None
    for kind in PLAIN:
        if isinstance(value, kind):
            return "plain", kind(value)  # without its subclass
    raise TypeError(f"a {type(value).__name__}")


def decode_value(encoded: Any) -> Any:
    label, value = encoded
    if label in ("plain", "tensor"):
        return value
    if label == "array":
        return value.numpy()
    return {"dict": dict, "list": list, "tuple": tuple}[label](map(decode_value, value))


def copy_call(call: Call) -> Call:
    """Keeps the present values of the tensors, where it can. A trained state will replace them."""
    try:
        return Call(*decode_value(encode_value(call)))
    except TypeError:
        return call


def is_public(names: tuple[str, ...]) -> bool:
    return not any(name.startswith("_") for name in names[:-1]) and (
        names[-1] == "__setitem__" or not names[-1].startswith("_")
    )


def append_call(call: Call) -> str:
    """Returns why the call is lost, or ""."""
    if not is_public(call.names):
        return "it uses an item or a private name"
    content = io.BytesIO()
    try:
        torch.save(encode_value(call), content)
    except TypeError as error:
        return f"it has a value that is no number, text, array or tensor ({error})"
    os.makedirs(Folder.calls, exist_ok=True)
    with open(os.path.join(Folder.calls, FILE), "ab") as file:
        if file.tell() + content.tell() > MAX_BYTES:
            return f"a job keeps {MAX_BYTES >> 20} MiB of such calls"
        file.write(content.tell().to_bytes(HEADER, "little") + content.getvalue())
    return ""


def read_calls(path: str) -> Iterator[Call]:
    with open(path, "rb") as file:
        while size := min(int.from_bytes(file.read(HEADER), "little"), MAX_BYTES):
            yield Call(*decode_value(torch.load(io.BytesIO(file.read(size)), weights_only=True)))


def list_calls(folder: str) -> tuple[list[Call], bool]:
    """Returns the calls of a job, and leaves out steps that it has had to repeat.

    It also tells whether the file was whole.
    """
    calls: list[Call] = []
    try:
        for call in read_calls(os.path.join(folder, FILE)):
            if calls and call.step < calls[-1].step:
                calls = [earlier for earlier in calls if earlier.step < call.step]
            calls.append(call)
    except FileNotFoundError:
        pass
    except Exception:
        return calls, False
    return calls, True


def make_call(logger: object, call: Call) -> None:
    function: Any = functools.reduce(getattr, call.names, logger)
    function(*call.arguments, **call.keywords)


def repeat_calls(logger: object, calls: list[Call]) -> list[str]:
    """Returns notes. The model is trained, so a logger's error must not end the script."""
    failures: dict[str, str] = {}
    for call in calls:
        try:
            if is_public(call.names):
                make_call(logger, call)
        except Exception as error:
            failures.setdefault(".".join(call.names), f"{type(error).__name__}: {error}")
    return [f"logger.{name} fails with a hook's values: {why}" for name, why in failures.items()]
