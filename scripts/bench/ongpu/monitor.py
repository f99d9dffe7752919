"""Samples a GPU's memory and activity with NVML, which nvidia-smi also reads."""

import ctypes
import statistics
import threading
import time
from typing import NamedTuple

PAUSE = 0.05  # seconds between samples
LAG = 1.0  # NVML's activity is the mean of a past period, which lasts at most this many seconds


class Sample(NamedTuple):
    at: float
    mib: float  # in use by all processes, with their contexts and their allocators' caches
    busy: float  # share of the time in which a kernel has run


class Monitor:
    """Samples in the background until the process ends. Without NVML, all figures are 0."""

    def __init__(self, index: int | None) -> None:
        self.samples: list[Sample] = []
        self.name = "unknown"
        self.driver = "unknown"
        self.total_mib = 0.0
        self.library: ctypes.CDLL | None = None
        if index is None:
            return
        try:
            self.library = ctypes.CDLL("libnvidia-ml.so.1")
        except OSError as error:
            print(f"gpu.py: the GPU's memory and activity will be missing: {error}", flush=True)
            return
        self.handle = ctypes.c_void_p()
        text = ctypes.create_string_buffer(128)
        self.call("nvmlInit_v2")
        self.call("nvmlDeviceGetHandleByIndex_v2", index, ctypes.byref(self.handle))
        self.call("nvmlDeviceGetName", self.handle, text, len(text))
        self.name = text.value.decode()
        self.call("nvmlSystemGetDriverVersion", text, len(text))
        self.driver = text.value.decode()
        self.total_mib = self.read_memory()[0]
        threading.Thread(target=self.take_samples, daemon=True).start()

    def call(self, function: str, *arguments: object) -> None:
        if status := getattr(self.library, function)(*arguments):
            raise OSError(f"call {function}: NVML's error {status}")

    def read_memory(self) -> tuple[float, float]:
        """Returns the MiB that the GPU has, and those in use."""
        memory = (ctypes.c_ulonglong * 3)()  # total, free, used
        if self.library is not None:
            self.call("nvmlDeviceGetMemoryInfo", self.handle, memory)
        return memory[0] / 2**20, memory[2] / 2**20

    def take_samples(self) -> None:
        percents = (ctypes.c_uint * 2)()  # of kernels, and of the memory's interface
        while True:
            self.call("nvmlDeviceGetUtilizationRates", self.handle, percents)
            self.samples.append(Sample(time.monotonic(), self.read_memory()[1], percents[0] / 100))
            time.sleep(PAUSE)

    def find_peak(self, began: float, ended: float) -> float:
        """Returns the most MiB that were in use in a period."""
        return max((s.mib for s in self.samples if began <= s.at <= ended), default=0)

    def average_activity(self, began: float, ended: float) -> float | None:
        """Returns the share of a period in which the GPU has computed, unless it is too short."""
        shares = [s.busy for s in self.samples if began + LAG <= s.at <= ended]
        return statistics.fmean(shares) if shares else None
