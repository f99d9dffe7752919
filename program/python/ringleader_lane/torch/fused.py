"""Launches the kernels of fused.cu on PyTorch's tensors. NVIDIA's driver compiles their PTX."""

from __future__ import annotations

import ctypes
import pkgutil
import re
from typing import Any

import torch

from .private import get_stream_handle

THREADS = 256  # in a thread block
WARP = 32
PARAMETER_TYPES = {"u64": ctypes.c_int64, "f32": ctypes.c_float}
# The driver's statuses for a kernel's own fault, such as an illegal address or instruction.
KERNEL_FAULTS = {700, *range(714, 720)}


class Fused:
    """Holds the kernels of this process, once fusedcheck.start_kernels has checked them."""

    kernels: Kernels | None = None  # None: PyTorch's operators do the work


def read_ptx() -> str:
    return (pkgutil.get_data(__name__, "fused.ptx") or b"").decode()


class Kernels:
    """A PTX module in the GPU's primary context, which PyTorch uses too."""

    def __init__(self, ptx: str) -> None:
        self.ordinal = torch.cuda.current_device()  # also initializes the driver
        self.driver = ctypes.CDLL("libcuda.so.1")
        device = ctypes.c_int()
        self.call_driver("cuDeviceGet", ctypes.byref(device), self.ordinal)
        self.context = ctypes.c_void_p()
        self.call_driver("cuDevicePrimaryCtxRetain", ctypes.byref(self.context), device)
        self.call_driver("cuCtxSetCurrent", self.context)
        module = ctypes.c_void_p()
        self.call_driver("cuModuleLoadData", ctypes.byref(module), ptx.encode())

        self.functions: dict[str, tuple[ctypes.c_void_p, list[Any]]] = {}
        for name, parameters in re.findall(r"\.entry (\w+)\(([^)]*)", ptx):
            function = ctypes.c_void_p()
            self.call_driver("cuModuleGetFunction", ctypes.byref(function), module, name.encode())
            types = [PARAMETER_TYPES[kind] for kind in re.findall(r"\.param \.(\w+)", parameters)]
            self.functions[name] = function, types

    def call_driver(self, function: str, *arguments: Any) -> None:
        status = getattr(self.driver, function)(*arguments)
        if status:
            text = ctypes.c_char_p()
            self.driver.cuGetErrorString(status, ctypes.byref(text))
            reason = (text.value or b"unknown error").decode()
            raise RuntimeError(f"CUDA error: {reason} (status {status} of {function})")

    def launch(self, name: str, threads: int, *arguments: torch.Tensor | float) -> None:
        """Queues a kernel with at least this many threads. Tensors must be contiguous.

        It uses PyTorch's current stream, like an operator. The caller may therefore drop a tensor
        right away: the caching allocator only gives its memory to later work in the same stream.
        """
        if not threads:
            return  # the driver refuses an empty grid
        function, types = self.functions[name]
        numbers = (a.data_ptr() if isinstance(a, torch.Tensor) else a for a in arguments)
        values = [kind(number) for kind, number in zip(types, numbers, strict=True)]
        pointers = (ctypes.c_void_p * len(values))(*map(ctypes.addressof, values))
        grid = (-(-threads // THREADS), 1, 1)
        block = (THREADS, 1, 1)
        stream = ctypes.c_void_p(get_stream_handle(self.ordinal))
        self.call_driver("cuCtxSetCurrent", self.context)  # autograd's thread may have none yet
        self.call_driver("cuLaunchKernel", function, *grid, *block, 0, stream, pointers, None)

    def has_faulted(self) -> bool:
        """Waits for the GPU, and tells whether a kernel's fault has made the context unusable."""
        return self.driver.cuCtxSynchronize() in KERNEL_FAULTS
