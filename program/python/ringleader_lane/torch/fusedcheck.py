"""Decides whether a process uses the fused kernels, by comparing them with PyTorch's operators."""

from __future__ import annotations

import os
from collections.abc import Callable
from typing import Any

import numpy
import torch

from ..core.copies import share_with_forks
from ..core.errors import Refused
from ..core.gpu import is_gpu_broken
from ..core.offloadmessages import MeanRequest, UpdateVectorsRequest
from ..core.patching import replace_attributes
from ..step.devicesum import FIXED_FRACTION, Format
from ..step.words import BLOCK
from .bulk import CPU, transfer_tensors, upload_numbers
from .devicehash import begin_hashes
from .devicesum import Pin, TorchKernel
from .fused import Fused, Kernels, read_ptx
from .mean import ROW, TILE_ROWS, hash_vectors, make_padded, take_mean
from .optimizer import ADAM_SCALARS, MOMENTUM_SCALARS, Vectors

SWITCH = "RINGLEADER_FUSED_KERNELS"
FALLBACK = "a worker uses PyTorch's operators instead of the fused kernels, which is slower but gives the same result"
FRACTION = 21  # bits; few enough that most values are rounded
BUCKET = 5 * BLOCK  # so that buckets end within the elements of a thread block
TABLE = (TILE_ROWS + 1) * ROW  # elements that fill a whole and a partial tile of sum_table

# A kernel that faults ends its process. This byte tells the next process not to try again. The
# loader imports this module, so all of its forks share the byte.
has_faulted = share_with_forks(1)


def start_kernels(device: torch.device, tell_note: Callable[[str], None]) -> None:
    """Sets Fused.kernels if they work on this GPU, and otherwise adds a note to the job."""
    is_nvidia = device.type == "cuda" and torch.version.cuda and not torch.version.hip
    if not is_nvidia or Fused.kernels:
        return
    setting = os.environ.get(SWITCH) or "1"
    if setting not in ("0", "1"):
        raise Refused(f"cannot run on a worker with {SWITCH}={setting}; want 0 or 1", local=True)
    if setting == "0":
        return
    if has_faulted[0]:
        tell_note(f"{FALLBACK}: a kernel crashed during its check")
        return

    kernels = None
    try:
        kernels = Kernels(read_ptx())
        differing = Trial(device).list_differing(kernels)
    except Exception as error:  # the kernels are optional, so no failure may end the job
        if kernels and kernels.has_faulted():
            has_faulted[0] = 1
        if is_gpu_broken():
            raise
        tell_note(f"{FALLBACK}: {error}".partition("\n")[0])
        return
    if differing:
        tell_note(f"{FALLBACK}: its GPU gives wrong results for {', '.join(differing)}")
        return
    Fused.kernels = kernels


def draw_floats(random: numpy.random.Generator, blocks: int) -> Any:
    """Returns rows of BLOCK floats. The first four hold edge cases, and only row 0 is not finite."""
    values = random.standard_normal((blocks, BLOCK), numpy.float32)
    values[0] = random.choice([numpy.nan, numpy.inf, -numpy.inf, 3e38, 1], BLOCK)
    values[1] = random.choice([0.0, -0.0], BLOCK)
    values[2] = random.integers(1, 1 << 23, BLOCK, numpy.int32).view(numpy.float32)  # subnormal
    values[3] = random.integers(-99, 99, BLOCK) * 2.0**-FRACTION  # includes ties of the rounding
    return values


class Trial:
    """Random inputs for the functions that have a fused kernel. It uses no global generator."""

    def __init__(self, device: torch.device, blocks: int = 19, seed: int = 0) -> None:
        self.device = device
        self.blocks = blocks
        random = numpy.random.default_rng(seed)
        self.exponents = random.integers(1, 4, blocks, numpy.int8)
        self.carries = random.integers(-(1 << 20), 1 << 20, (2, BLOCK), numpy.int32)
        names = ADAM_SCALARS + MOMENTUM_SCALARS
        self.scalars = {name: random.uniform(0.1, 1) for name in names}
        floats = numpy.stack([draw_floats(random, blocks).ravel() for _ in range(4)])
        count = max(TABLE, 2 * blocks * BLOCK)
        integers = random.integers(-(1 << 31), 1 << 31, count, numpy.int32)
        on_host = [torch.from_numpy(floats), torch.from_numpy(integers)]
        self.floats, self.integers = transfer_tensors(on_host, device)
        self.unaligned = self.floats[:, 1:-2].unbind()
        self.adam = Vectors(self.unaligned[:3], device)
        self.momentum = Vectors(self.unaligned[:2], device)

    def list_differing(self, kernels: Kernels) -> list[str]:
        """Returns the names of the kernels whose results differ from the operators' in any bit."""
        with replace_attributes(Fused, kernels=None):
            wanted = self.compute_results()
        with replace_attributes(Fused, kernels=kernels):
            found = self.compute_results()
        return [name for name in kernels.functions if found[name] != wanted[name]]

    def compute_results(self) -> dict[str, object]:
        memory = self.integers.view(torch.uint8)
        return {
            "add_shard32": self.add_shards(4),
            "add_shard64": self.add_shards(8),
            "take_mean32": self.average_words(self.integers),
            "take_mean64": self.average_words(self.integers.view(torch.int64)),
            "update_adam": self.update_vectors(self.adam, ["adam"]),
            "update_momentum": self.update_vectors(self.momentum, ["sgd", "lion"]),
            "sum_table": hash_vectors([self.integers[:TABLE], self.integers[:ROW]]),
            "weigh_rows": begin_hashes([memory[:0], memory[8:90_001], memory[:8192]])(),
            "weigh_tails": begin_hashes([memory[3:9000], memory[:0], memory[:5]])(),
        }

    def add_shards(self, width: int) -> object:
        gradient = torch.empty_like(self.floats[0])
        adder = TorchKernel(gradient, width, (Pin(CPU), Pin(CPU), Pin(CPU)))
        fraction = FRACTION if width == 4 else FIXED_FRACTION
        exponents = self.exponents.clip(min=fraction - 127)
        adder.begin(Format(exponents, fraction, 2.0**fraction - 0.5, bucket=1))
        adder.sums.fill_(7)
        for place, shard in enumerate(self.floats[:2]):
            gradient.copy_(shard)
            gradient[3 * BLOCK : 4 * BLOCK] *= 2.0 ** (FRACTION - fraction)
            adder.add(slice(0, 3), is_first=not place)
            adder.add(slice(3, self.blocks), is_first=not place)
        adder.send([slice(0, self.blocks)], None)
        # A block that is not finite fails the step, and the operators leave its words undefined.
        totals = adder.receive().totals[1:].tolist()
        return totals, read_bytes([adder.seen, adder.left, adder.sums[1:]])

    def average_words(self, integers: torch.Tensor) -> object:
        exponents = self.exponents.copy()
        exponents[0] = -128  # gives subnormal means
        carried = numpy.array([1, self.blocks - 1] if integers.itemsize == 4 else [], numpy.int64)
        request: MeanRequest = {
            "bucket": BUCKET,
            "bytes": integers.itemsize,
            "fraction": FRACTION,
            "count": 37,
            "with_hash": False,
            "attached": [bytearray(a.tobytes()) for a in (exponents, carried, self.carries)],
        }
        words = integers[: self.blocks * BLOCK].view(-1, BLOCK)
        means = make_padded(words.numel(), self.device)
        by_block = upload_numbers(exponents, "uint8", self.device).int()
        return take_mean(request, words, by_block, means), read_bytes([means])

    def update_vectors(self, vectors: Vectors, rules: list[str]) -> object:
        gradient = self.unaligned[3]
        results = []
        for rule in rules:
            for vector, first in zip(vectors.vectors, self.unaligned, strict=False):
                vector.copy_(first)
            if rule == "adam":
                vectors.vectors[2].abs_()
            request: UpdateVectorsRequest = {
                "rule": rule,
                "scalars": self.scalars,
                "ends": [901, 901, 902, len(gradient)],
                "by_run": {"lr": [0.3, 1, 0, 0.7], "decay": [0, 1, 2, 0.1], "l2": [0.2, 1, 0, 0.6]},
                "has_mean": True,
                "attached": [bytearray()],
            }
            vectors.update(request, gradient.clone())
            state = torch.cat(vectors.padded)
            # IEEE 754 does not say which NaN an operation returns.
            results.append(read_bytes([state.masked_fill_(state.isnan(), torch.nan)]))
        return results


def read_bytes(tensors: list[torch.Tensor]) -> bytes:
    return b"".join(t.numpy().tobytes() for t in transfer_tensors(tensors, CPU))
