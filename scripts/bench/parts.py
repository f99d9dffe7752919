"""Measures the Python time of each part in which a backward pass hands over its gradient.

scaling.py uses the result. The tensors are on the CPU, and the driver is not called, so the time of
CUDA's own calls comes on top.

    PYTHONPATH=program/python:program/python/tests python scripts/bench/parts.py
"""

import ctypes
import itertools
import statistics
import time
from typing import Any

import numpy
import torch
from sums import WorkerSum

from ringleader_lane.step.devicesum import DeviceSum, Format, Report
from ringleader_lane.step.words import BLOCK, Words
from ringleader_lane.torch import fused
from ringleader_lane.torch.bulk import CPU
from ringleader_lane.torch.devicesum import Pin, TorchKernel

FEW, MANY = 6, 48


class DriverlessKernels(fused.Kernels):
    """Prepares each launch of add_shard32 as usual, and then drops it."""

    def __init__(self) -> None:
        self.ordinal = 0
        self.context = ctypes.c_void_p()
        parameters = [*[ctypes.c_int64] * 7, ctypes.c_float, ctypes.c_int64]
        self.functions = {"add_shard32": (ctypes.c_void_p(), parameters)}

    def call_driver(self, *_: Any) -> None:
        pass


class AbsentKernel:
    """Lets the host do its bookkeeping for a large model, without its tensors."""

    def begin(self, form: Format) -> None:
        totals = numpy.zeros(-(-len(form.exponents) // form.bucket), numpy.int64)
        self.report = Report(totals, numpy.zeros_like(form.exponents), has_left=False)

    def add(self, *_: Any) -> None:
        pass

    def send(self, *_: Any) -> None:
        pass

    def receive(self) -> Report:
        return self.report


class UntouchedSum(WorkerSum):
    def begin_pass(self) -> None:
        """Leaves the words unwritten, so that they take no memory."""


def time_part(kernel: Any, size: int, bucket: int) -> float:
    """Returns the CPU seconds that one more part adds to a step."""
    worker = UntouchedSum(size, 4, 0)
    words = Words()
    words.begin(worker.request, *worker.send())
    words.sum.bucket, words.totals = bucket, words.totals[: -(-size // bucket)]

    def time_step(parts: int) -> float:
        device_sum = DeviceSum(kernel, words, None)
        borders = [size * i // parts for i in range(parts, -1, -1)]
        began = time.process_time()
        for hi, lo in itertools.pairwise(borders):
            device_sum.send_early([(lo, hi - lo)], lambda _: None)
        device_sum.receive_early()
        return time.process_time() - began

    return statistics.median((time_step(MANY) - time_step(FEW)) / (MANY - FEW) for _ in range(9))


def main() -> None:
    torch.set_num_threads(1)
    fused.Fused.kernels = DriverlessKernels()
    fused.get_stream_handle = lambda _: 0
    bucket = 8 * BLOCK
    gradient = torch.zeros(MANY * bucket)
    kernel = TorchKernel(gradient, 4, (Pin(CPU), Pin(CPU), Pin(CPU)))
    print(f"a part's calls: {1e3 * time_part(kernel, len(gradient), bucket):.2f} ms")
    seconds = time_part(AbsentKernel(), 10**9, 1 << 20)
    print(f"its bookkeeping, for 10^9 parameters: {1e3 * seconds:.2f} ms")


if __name__ == "__main__":
    main()
