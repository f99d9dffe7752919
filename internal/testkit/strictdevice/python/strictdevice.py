"""Connects torch.cuda to the library of the strict device. README.md has its rules."""

import ctypes
import fcntl
import os
import struct
from contextlib import nullcontext
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import strictcounts

library = ctypes.CDLL(str(Path(__file__).with_name("libstrictdevice.so")))
# Once it is loaded, the dynamic loader gives it to anyone who asks for libcuda.so.1.
driver = ctypes.CDLL(str(Path(__file__).with_name("libcuda.so.1")))


def fail(text: str) -> None:
    """Lets a kernel fail. The next wait raises the text, and then each operator does."""
    library.fail_kernel(text.encode())


def hang() -> None:
    """Lets a kernel run for ever, so that the next wait does not return."""
    library.hang_kernel()


def follow_plan(path: Path) -> None:
    """Counts down the waits in a file, which has a number and "fail" or "hang", and acts at 0."""
    try:
        file = path.open("r+")
    except FileNotFoundError:
        return
    with file:
        fcntl.flock(file, fcntl.LOCK_EX)  # the workers of a machine share the file
        if not path.exists():
            return
        waits, fault = file.read().split()
        if int(waits):
            os.pwrite(file.fileno(), f"{int(waits) - 1:0{len(waits)}}".encode(), 0)
            return
        path.unlink()
    hang() if fault == "hang" else fail("the planned fault")


def define_stream(torch: Any) -> type:
    """Returns torch.cuda.Stream. All streams share one queue."""

    def new(cls: type) -> Any:
        return torch.Stream.__new__(cls, stream_id=0, device_index=0, device_type=1)

    methods = {
        "__new__": new,
        "wait_stream": lambda *_: None,
        "synchronize": lambda _: torch.accelerator.synchronize(0),
    }
    return type("Stream", (torch.Stream,), methods)


class Runtime:
    """Is what torch.cuda.cudart() returns. The status 0 is success."""

    def cudaHostRegister(self, address: int, size: int, flags: int) -> int:  # noqa: N802
        library.pin_memory(ctypes.c_void_p(address), ctypes.c_size_t(size))
        return 0

    def cudaHostUnregister(self, address: int) -> int:  # noqa: N802
        library.unpin_memory(ctypes.c_void_p(address))
        return 0


def install(torch: Any) -> None:
    """Adds the functions that a build of PyTorch without CUDA lacks."""
    library.register_kernels()
    cuda, native = torch.cuda, torch._C

    def start() -> None:
        library.start_driver()
        cuda._tls.is_initializing = True  # a new generator would start CUDA again
        cuda.default_generators = (torch.Generator("cuda"),)
        library.set_default_generator(ctypes.c_void_p(cuda.default_generators[0]._cdata))

    def describe(index: int) -> SimpleNamespace:
        if library.is_started_elsewhere():
            raise RuntimeError("CUDA error: initialization error")
        sizes = {"total_memory": 16 << 30, "multi_processor_count": 56}
        return SimpleNamespace(name="strict device", major=8, minor=0, **sizes)

    def count_without_driver() -> int:
        """A process has one device, whichever are visible. NVML cannot count MIG instances."""
        return -1 if os.environ.get("CUDA_VISIBLE_DEVICES", "").startswith("MIG-") else 1

    def set_device(index: int) -> int:
        if index > 0:
            raise RuntimeError("CUDA error: invalid device ordinal")
        return 0

    native._cuda_init = start
    native._cuda_getDeviceCount = lambda: int(library.start_driver())
    cuda._device_count_nvml = count_without_driver
    cuda._is_in_bad_fork = lambda: bool(library.is_started_elsewhere())
    cuda._get_device_properties = describe
    # With these, PyTorch checks the device's capability while it starts CUDA.
    torch.version.cuda, native._cuda_getArchFlags = "12.8", lambda: "sm_80"
    native._cuda_getDevice = lambda: 0
    native._cuda_setDevice = cuda._exchange_device = cuda._maybe_exchange_device = set_device

    native._cuda_synchronize = lambda: torch.accelerator.synchronize(0)
    native._cuda_getCurrentRawStream = lambda index: 0
    cuda.current_stream = lambda device=None: torch.accelerator.current_stream(0)
    cuda.Stream, cuda.stream = define_stream(torch), lambda stream: nullcontext()
    cuda.Event = lambda **options: torch.Event("cuda", **options)
    cuda.graphs._cuda_isCurrentStreamCapturing = lambda: False

    cuda._cudart = Runtime()
    native._cuda_emptyCache = lambda: None
    allow_deep_copies(torch)
    allow_default_type(torch)

    counts = strictcounts.Counts(os.environ.get("STRICT_DEVICE_COUNTS"))

    def mark(label: str) -> None:
        counts.mark(label)
        driver.set_counting(counts.is_on())

    mark("")
    cuda.nvtx.mark = mark
    if plan := os.environ.get("STRICT_DEVICE_PLAN"):
        counts.on_wait = lambda: follow_plan(Path(plan))
    if counts.path or plan:
        library.set_counter(counts.callback)


def allow_default_type(torch: Any) -> None:
    """set_default_tensor_type refuses a type that is marked as CUDA's, and otherwise works.

    In the type's C struct, that flag follows the pointers to its dtype and its layout.
    """
    kind, pointers = torch.cuda.FloatTensor, struct.pack("PP", id(torch.float32), id(torch.strided))
    at = ctypes.string_at(id(kind), type.__basicsize__).index(pointers + b"\1") + len(pointers)
    ctypes.c_bool.from_address(id(kind) + at).value = False


def allow_deep_copies(torch: Any) -> None:
    """copy.deepcopy clones storages, whose constructor does not know the device."""
    clone_on_host = torch.UntypedStorage.clone

    def clone(storage: Any) -> Any:
        if not storage.is_cuda:
            return clone_on_host(storage)
        copy = torch.empty(storage.nbytes(), dtype=torch.uint8, device=storage.device)
        return copy.untyped_storage().copy_(storage)

    torch.UntypedStorage.clone = clone
