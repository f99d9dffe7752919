"""Installs the strict device when a process that may see a GPU imports PyTorch."""

import importlib.abc
import importlib.machinery
import os
import sys
from types import ModuleType
from typing import Any


class TorchLoader(importlib.machinery.SourceFileLoader):
    def exec_module(self, module: ModuleType) -> None:
        # PyTorch looks for a backend only once, so the library must be there before.
        import strictdevice

        super().exec_module(module)
        strictdevice.install(module)


class TorchFinder(importlib.abc.MetaPathFinder):
    def find_spec(self, name: str, *_: Any) -> importlib.machinery.ModuleSpec | None:
        spec = importlib.machinery.PathFinder.find_spec(name) if name == "torch" else None
        if spec and spec.origin:
            spec.loader = TorchLoader(name, spec.origin)
        return spec


if os.environ.get("CUDA_VISIBLE_DEVICES"):
    sys.meta_path.insert(0, TorchFinder())
