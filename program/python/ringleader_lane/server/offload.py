"""The requests that make a PyTorch program's GPU compute the mean gradient and the update."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, cast

from ..core.gpu import is_gpu_broken
from ..core.messages import Empty
from ..core.offloadmessages import MeanRequest, Offloaded, UpdateVectorsRequest, UploadRequest
from ..runtime.program import Program

if TYPE_CHECKING:
    from ..torch.program import TorchProgram


def decline_on_error(work: Callable[[], Offloaded]) -> Offloaded:
    """Leaves work to the host if an intact GPU cannot do it, for example for lack of memory."""
    try:
        return work()
    except (RuntimeError, ArithmeticError, OSError) as error:
        if is_gpu_broken():
            raise
        return {"declined": f"{type(error).__name__}: {error}".partition("\n")[0][:300]}


class Offloading:
    """The part of Lane that answers these requests. The first file of each is the gradient."""

    program: Program

    def _follow_gradient(self, file: int) -> TorchProgram:
        self.program.network.gradient.map_file(file)
        return cast("TorchProgram", self.program.network)

    def upload(self, request: UploadRequest, gradient: int, board: int, *sums: int) -> Offloaded:
        network = self._follow_gradient(gradient)
        return decline_on_error(lambda: network.gradient.upload_sums(request, board, sums))

    def mean(self, request: MeanRequest, gradient: int, *files: int) -> Offloaded:
        network = self._follow_gradient(gradient)
        return decline_on_error(lambda: network.gradient.take_mean(request, *files))

    def fetch_sum(self, _: Empty, gradient: int) -> Offloaded:
        self._follow_gradient(gradient).gradient.fetch_sum()
        return {}

    def load_vectors(self, _: Empty, gradient: int, *files: int) -> Offloaded:
        network = self._follow_gradient(gradient)
        return decline_on_error(lambda: {"hash": network.load_vectors(files)})

    def save_vectors(self, _: Empty, gradient: int, *files: int) -> Offloaded:
        self._follow_gradient(gradient).save_vectors(files)
        return {}

    def hash_vectors(self, _: Empty, gradient: int) -> Offloaded:
        vectors = self._follow_gradient(gradient).vectors
        assert vectors is not None
        return {"hash": vectors.hash()}

    def update_vectors(self, request: UpdateVectorsRequest, gradient: int) -> Offloaded:
        network = self._follow_gradient(gradient)
        assert network.vectors is not None
        network.gradient.load(request["has_mean"])
        network.vectors.update(request, network.gradient.vector)
        return {"hash": network.vectors.hash()}
