"""Names for what each process has by itself: tensors and layers of the model, owners, and code."""

from __future__ import annotations

import enum
import functools
import sys
from collections.abc import Iterator
from types import BuiltinFunctionType, FunctionType, MethodType
from typing import Any, ClassVar

import torch

from ...usercode.ownership import is_users_module

# A text that begins with one of these stands for an object, its id(), its memory, one of its
# methods, or for code.
MARKS = tuple(f"\0{word} " for word in ("object", "address", "memory", "method", "code"))
OBJECT, ADDRESS, MEMORY, METHOD, CODE = MARKS
MAX_PARTS = 4096  # of a container that are searched for tensors


class ObjectNames:
    objects: ClassVar[dict[str, Any]] = {}
    names: ClassVar[dict[int, str]] = {}  # by id
    places: ClassVar[dict[int, str]] = {}  # of tensors, by data_ptr; they may be outdated


def add_name(name: str, value: object) -> None:
    ObjectNames.names.pop(id(ObjectNames.objects.get(name)), None)
    ObjectNames.objects[name], ObjectNames.names[id(value)] = value, name


def locate_tensors() -> None:
    tensors = ((name, t) for name, t in ObjectNames.objects.items() if is_plain_tensor(t))
    ObjectNames.places = {t.data_ptr(): name for name, t in tensors}


def is_plain_tensor(value: Any) -> bool:
    is_tensor = type(value) in (torch.Tensor, torch.nn.Parameter)
    return is_tensor and value.layout == torch.strided and not value.is_nested and value.numel() > 0


def name_object(value: Any) -> str:
    """Returns a text that stands for a value in each process, or ""."""
    if name := ObjectNames.names.get(value if type(value) is int else id(value)):
        return (ADDRESS if type(value) is int else OBJECT) + name
    if type(value) is MethodType and (name := ObjectNames.names.get(id(value.__self__))):
        is_own = getattr(type(value.__self__), value.__name__, None) is value.__func__
        return f"{METHOD}{value.__name__} {name}" if is_own else ""
    if type(value) in (FunctionType, BuiltinFunctionType) or isinstance(value, (type, enum.Enum)):
        kind, member = (
            (type(value), f".{value.name}") if isinstance(value, enum.Enum) else (value, "")
        )
        for path in f"{kind.__module__} {kind.__qualname__}", f"{kind.__module__} {kind.__name__}":
            if find_code(path + member) is value:
                return CODE + path + member
    return ""


def name_memory(t: Any) -> str:
    """Is name_object for what detach() or state_dict() gives for a tensor of the model."""
    name = ObjectNames.places.get(t.data_ptr()) if is_plain_tensor(t) else None
    own = ObjectNames.objects.get(name or "")
    if own is None or (own.data_ptr(), own.shape, own.stride()) != (
        t.data_ptr(),
        t.shape,
        t.stride(),
    ):
        return ""
    return f"{MEMORY}{name}" if own.dtype == t.dtype else ""


def find_code(path: str) -> Any:
    """Imports nothing. A checkpoint can only name the user's code, and that of PyTorch."""
    module, _, names = path.partition(" ")
    found = sys.modules.get(module)
    is_torch = module == "torch" or module.startswith(("torch.nn.", "torch._C._nn"))
    if not is_torch and not is_users_module(found):
        return None
    for name in names.split("."):
        found = getattr(found, name, None) if name and not name.startswith("__") else None
    owner = getattr(type(found) if isinstance(found, enum.Enum) else found, "__module__", None)
    return found if owner == module else None


def find_object(text: str) -> object:
    """Undoes name_object and name_memory. Returns None for what this process lacks."""
    name = text.partition(" ")[2]
    if text.startswith(METHOD):
        method, _, name = name.partition(" ")
        function = getattr(type(owner := ObjectNames.objects.get(name)), method, None)
        return MethodType(function, owner) if type(function) is FunctionType else None
    found = find_code(name) if text.startswith(CODE) else ObjectNames.objects.get(name)
    if found is None or text.startswith((OBJECT, CODE)):
        return found
    return id(found) if text.startswith(ADDRESS) else found.detach()


def list_values(container: Any) -> Any:
    """A subclass of dict may have a view that cannot be reversed, as Matplotlib's rcParams does."""
    if not isinstance(container, dict):
        return container
    values = container.values()
    return values if hasattr(values, "__reversed__") else dict.values(container)


def list_tensors_in(value: Any, levels: int = 3) -> Iterator[torch.Tensor]:
    """Of a long container it searches the end."""
    if is_plain_tensor(value):
        yield value
    elif levels and issubclass(type(value), (list, tuple, dict)):
        parts = reversed(list_values(value))
        inner = functools.partial(list_tensors_in, levels=levels - 1)
        for _, part in zip(range(MAX_PARTS), parts, strict=False):
            if type(part) in (int, float) and not isinstance(value, dict) and len(value) > 16:
                break  # a list of numbers
            yield from inner(part)


class Views:
    """Tensors that share the memory of the model's, as p.data does. A job moves that memory."""

    def __init__(self, network: torch.nn.Module, values: list[object]) -> None:
        own = [t for t in (*network.parameters(), *network.buffers()) if is_plain_tensor(t)]
        ids, bases = set(map(id, own)), {t.untyped_storage().data_ptr(): t for t in own}
        self.views: list[tuple[torch.Tensor, torch.Tensor, int]] = []  # with base and offset
        for t in (t for value in values for t in list_tensors_in(value)):
            base = bases.get(t.untyped_storage().data_ptr())
            if base is None or id(t) in ids or t.requires_grad or t.dtype != base.dtype:
                continue
            if base.untyped_storage().nbytes() == base.nbytes:
                ids.add(id(t))
                add_name(f"view {len(self.views)}", t)
                self.views.append((t, base, int(t.storage_offset())))

    def list_ids(self) -> list[int]:
        return [id(t) for t, _, _ in self.views]

    def follow_model(self) -> None:
        for t, base, offset in self.views:
            if t.data_ptr() != base.data_ptr() + offset * t.element_size():
                t.data = base.data.as_strided(t.shape, t.stride(), base.storage_offset() + offset)
