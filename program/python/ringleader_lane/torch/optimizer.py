"""The built-in optimizers on a GPU, with the same bits as on the host.

device.Update in Go defines the formulas. Each operator here rounds once, so that no kernel can fuse
a multiplication with an addition. That rules out lerp, addcmul and the argument alpha. Divisors are
tensors on the GPU, because PyTorch divides by a Python number by multiplying with its reciprocal.
"""

from __future__ import annotations

import functools
from collections.abc import Callable, Sequence
from typing import Any

import numpy
import torch

from ..core.offloadmessages import UpdateVectorsRequest
from .bulk import CPU, upload_numbers
from .fused import Fused, Kernels
from .mean import hash_vectors, make_padded

CHUNK = 1 << 24  # elements that are updated at a time, so that the scratch tensor stays small

# The scalar parameters of the kernels update_adam and update_momentum, in order.
ADAM_SCALARS = ("scale", "keep1", "take1", "keep2", "take2", "correction1", "correction2", "eps")
MOMENTUM_SCALARS = ("scale", "keep1", "take1", "direction_gradient", "direction_moment")
PER_THREAD = 8  # elements that a thread of these kernels updates

InPlace = Callable[[torch.Tensor], torch.Tensor]


@functools.cache
def check_arithmetic(device: torch.device) -> InPlace:
    """Compares the device's operators with NumPy's on numbers of all sizes, subnormal ones too.

    Returns a square root that rounds correctly. PyTorch's own does not in every build.
    """
    a, b = numpy.random.default_rng(0).integers(1, 0x7F800000, (2, 1 << 16), "int32").view("f4")
    x, y = (torch.from_numpy(v).to(device) for v in (a, b))

    def is_same(got: torch.Tensor, want: Any) -> bool:
        return bool(got.to(CPU).numpy().tobytes() == want.tobytes())

    with numpy.errstate(all="ignore"):
        if is_same(torch.stack([x + y, x * y, x / y]), numpy.stack([a + b, a * b, a / b])):
            roots: list[InPlace] = [torch.sqrt_, lambda t: t.copy_(t.double().sqrt_())]
            for root in roots:
                if is_same(root(x.clone()), numpy.sqrt(a)):
                    return root
    raise ArithmeticError("its float32 operators do not round as IEEE 754 says")


class Runs:
    """The scalars that differ between parameters, for the elements lo to hi - 1."""

    def __init__(self, request: UpdateVectorsRequest, lo: int, hi: int) -> None:
        sizes = numpy.diff(numpy.clip([0, *request["ends"]], lo, hi))
        self.by_run, self.places = request["by_run"], numpy.flatnonzero(sizes).tolist()
        self.sizes = sizes[self.places].tolist()

    def multiply(self, t: torch.Tensor, name: str) -> torch.Tensor:
        scalars = [float(self.by_run[name][place]) for place in self.places]
        torch._foreach_mul_(t.split(self.sizes), scalars)
        return t


class Vectors:
    """The parameters and one or two moments on the GPU, laid out as on the host."""

    def __init__(self, on_host: Sequence[torch.Tensor], device: torch.device) -> None:
        self.device, self.take_root, size = device, check_arithmetic(device), len(on_host[0])
        self.padded = [make_padded(size, device) for _ in on_host]
        self.vectors = [t[:size].copy_(v) for t, v in zip(self.padded, on_host, strict=True)]
        self.parameters = self.vectors[0]
        self.scratch = self.parameters.new_empty(min(size, CHUNK))

    def save(self, on_host: Sequence[torch.Tensor]) -> None:
        for target, vector in zip(on_host, self.vectors, strict=True):
            target.copy_(vector)

    def hash(self) -> int:
        return hash_vectors(self.padded)

    def update(self, request: UpdateVectorsRequest, gradient: torch.Tensor) -> None:
        """Applies the mean gradient, and may overwrite it."""
        if statistics := request["attached"][0]:
            values = upload_numbers(statistics, "float32", self.device)
            self.parameters[: len(values)].copy_(values)
        if Fused.kernels:
            self.launch_update(Fused.kernels, request, gradient)
            return
        scalars = {name: float(value) for name, value in request["scalars"].items()}
        for lo in range(0, len(gradient), CHUNK):
            g, p, *moments = (t[lo : lo + CHUNK] for t in (gradient, *self.vectors))
            runs, scratch = Runs(request, lo, lo + len(g)), self.scratch[: len(g)]
            if scalars["scale"] != 1:
                g.mul_(scalars["scale"])
            if request["rule"] == "adam":
                self.follow_adam(scalars, g, *moments)
            else:
                g.add_(runs.multiply(scratch.copy_(p), "l2"))
                self.follow_momentum(scalars, g, *moments)
            if request["rule"] == "lion":
                g.sign_()
            g.add_(runs.multiply(scratch.copy_(p), "decay"))
            p.sub_(runs.multiply(g, "lr"))

    def launch_update(
        self, kernels: Kernels, request: UpdateVectorsRequest, gradient: torch.Tensor
    ) -> None:
        """Does the work of the operators in one pass, with one launch for all runs."""
        if request["rule"] == "adam":
            kernel = "update_adam"
            by_run = ["lr", "decay"]
            scalars = [float(request["scalars"][name]) for name in ADAM_SCALARS]
        else:
            kernel = "update_momentum"
            by_run = ["lr", "decay", "l2"]
            scalars = [float(request["scalars"][name]) for name in MOMENTUM_SCALARS]
            scalars.append(request["rule"] == "lion")
        ends = numpy.array(request["ends"], numpy.int64).clip(max=len(gradient))
        table = numpy.array([request["by_run"][name] for name in by_run], numpy.float32)
        kernels.launch(
            kernel,
            -(-len(gradient) // PER_THREAD),
            *self.vectors,
            gradient,
            upload_numbers(ends, "int64", self.device),
            len(ends),
            *upload_numbers(table, "float32", self.device).view(table.shape),
            *scalars,
        )

    def follow_adam(
        self, scalars: dict[str, float], g: torch.Tensor, m: torch.Tensor, v: torch.Tensor
    ) -> None:
        """Updates the moments, and replaces the gradient by the direction of the update."""
        scratch = self.scratch[: len(g)]
        m.mul_(scalars["keep1"]).add_(torch.mul(g, scalars["take1"], out=scratch))
        v.mul_(scalars["keep2"]).add_(g.mul_(g).mul_(scalars["take2"]))
        torch.div(v, g.new_full([1], scalars["correction2"]), out=scratch)
        torch.div(m, g.new_full([1], scalars["correction1"]), out=g)
        g.div_(self.take_root(scratch).add_(scalars["eps"]))

    def follow_momentum(self, scalars: dict[str, float], g: torch.Tensor, m: torch.Tensor) -> None:
        """Does the same for SGD and Lion."""
        old = torch.mul(m, scalars["direction_moment"], out=self.scratch[: len(g)])
        m.mul_(scalars["keep1"]).add_(g * scalars["take1"])
        g.mul_(scalars["direction_gradient"]).add_(old)
