"""Buffers that are lazy views, or that change their size."""

from __future__ import annotations

from typing import Any

import pytest
from jobs import Job

torch = pytest.importorskip("torch")

from ringleader_lane.core.errors import Refused  # noqa: E402
from ringleader_lane.torch.bulk import CPU  # noqa: E402
from ringleader_lane.torch.tensors import hash_tensors, load_tensor, store_tensor  # noqa: E402


def test_lazy_views_are_stored_and_hashed_by_value() -> None:
    t = torch.complex(torch.arange(6.0), torch.ones(6)).view(2, 3)
    for view in (t.conj(), t.conj().T, t.conj().imag, t.conj()[0, 0].imag):
        plain = view.resolve_conj().resolve_neg()
        assert torch.equal(load_tensor(store_tensor(view)), plain)
        assert hash_tensors([view], CPU) == hash_tensors([plain], CPU)
    assert hash_tensors([t.conj()], CPU) != hash_tensors([t], CPU)


class Observer(torch.nn.Linear):  # type: ignore[name-defined]
    def __init__(self) -> None:
        super().__init__(2, 2)
        self.register_buffer("least", torch.empty(0))

    def forward(self, size: int) -> None:
        self.least.resize_(size)


@pytest.mark.parametrize("function", ["loss", "update"])
def test_resized_buffer_is_named(function: str) -> None:
    program: dict[str, Any] = {
        "model": lambda _: torch.nn.Sequential(Observer(), Observer()),
        "optimizer": lambda model, _: torch.optim.SGD(model.parameters()),
        function: lambda model, _: model[1](2),
    }
    job = Job(program, 1)
    job.recipe.first_values()
    with pytest.raises(Refused, match=rf"^{function} resizes the buffer 1\.least, which must keep"):
        job.recipe.call(None) if function == "loss" else job.train(1)
