"""Tensors of the CPU beside a GPU. make test-python runs this file with the strict device."""

from __future__ import annotations

import os
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from importlib.machinery import SourceFileLoader
from typing import Any

import numpy
import pytest
from sums import Memory

from ringleader_lane.core.corrections import Corrections
from ringleader_lane.core.dynamo import hide_from_dynamo
from ringleader_lane.runtime.program import Program
from ringleader_lane.server.lane import Lane

torch = pytest.importorskip("torch")

from draws import ask  # noqa: E402

from ringleader_lane.torch.moving import (  # noqa: E402
    MoveInLoss,
    MoveStrays,
    compute_on,
    default_to_gpu,
    move_in_update,
)

pytestmark = pytest.mark.skipif(not torch.cuda.is_available(), reason="needs the strict device")

GPU, F = torch.device("cuda"), torch.nn.functional
checkpoint = pytest.importorskip("torch.utils.checkpoint").checkpoint


def fill_rows(y: Any) -> Any:
    rows = torch.zeros(2, 4)
    rows[0], view = y, rows[1]
    view += y
    view.add_(y)
    return rows


def write_out(y: Any) -> Any:
    out = torch.zeros(4)
    torch.add(y, torch.ones(4), out=out)
    return out


def normalize(y: Any) -> Any:
    layer = torch.nn.BatchNorm1d(2)
    layer(y.view(2, 2))
    return layer.running_mean


# Each gets a tensor of the model's device.
EVALUATIONS: dict[str, Callable[[Any], Any]] = {
    "from NumPy": lambda y: y * torch.from_numpy(numpy.arange(4, dtype="float32")),
    "to NumPy": lambda y: y.numpy() + numpy.asarray(y),
    "a list": lambda y: torch.cat([torch.ones(2), y]),
    "a keyword": lambda y: F.cross_entropy(y[None], torch.tensor([1]), weight=torch.ones(4)),
    "a split": lambda y: y[torch.multinomial(torch.ones(4), 2)] + torch.randn(2),
    "indices of the device": lambda y: torch.arange(4)[y.argsort(descending=True)],
    "a generator of the host": lambda y: y.multinomial(2, generator=torch.Generator()),
    "writes": fill_rows,
    "out": write_out,
    "running statistics": normalize,
}


@pytest.mark.parametrize("name", EVALUATIONS)
def test_an_evaluation_of_a_cpu_works(name: str) -> None:
    y = torch.tensor([1.0, 3, 2, 5])
    torch.manual_seed(1)
    want = EVALUATIONS[name](y)
    torch.manual_seed(1)
    with MoveStrays(GPU):
        got = EVALUATIONS[name](y.cuda())
    assert got.tolist() == want.tolist()


SCALES, PRIOR = {"x": torch.arange(4.0)}, torch.distributions.Normal(torch.zeros(4), torch.ones(4))
CRITERION = torch.nn.CrossEntropyLoss(weight=torch.arange(1.0, 5))


def pack_rows(y: Any) -> Any:
    lengths = (y[:2] > 2).long() + 1
    rnn = torch.nn.utils.rnn
    packed = rnn.pack_padded_sequence(y.view(2, 2, 1), lengths, enforce_sorted=False)
    return rnn.pad_packed_sequence(packed)[0]


LOSSES: dict[str, Callable[[Any], Any]] = {
    "a global": lambda y: y * SCALES["x"],
    "a distribution": PRIOR.log_prob,
    "a criterion": lambda y: CRITERION(y[None], torch.tensor([1])),
    "a table of the host": lambda y: y * SCALES["x"][y.argsort()],
    "NumPy": lambda y: y * torch.from_numpy(y.detach().numpy() + 1),
    "a generator of the host": lambda y: y * torch.rand(4, generator=torch.Generator()),
    "lengths": pack_rows,
    "a checkpoint": lambda y: checkpoint(lambda z: (z * SCALES["x"]).sin(), y, use_reentrant=False),
}


@contextmanager
def compute_by_default(device: Any) -> Iterator[None]:
    with default_to_gpu(), MoveInLoss(device, trains=True):
        yield


@pytest.mark.parametrize("surround", [compute_on, compute_by_default])
@pytest.mark.parametrize("name", LOSSES)
def test_a_loss_of_a_cpu_works(name: str, surround: Any) -> None:
    y = torch.tensor([1.0, 3, 2, 5], requires_grad=True)
    moved = y.detach().cuda().requires_grad_()
    LOSSES[name](y).sum().backward()
    with surround(GPU):
        torch.autograd.backward(LOSSES[name](moved).sum())
    assert moved.grad.tolist() == y.grad.tolist()


def test_a_write_to_an_array_of_the_device_is_refused() -> None:
    with compute_on(GPU), pytest.raises(ValueError, match="read-only"):
        torch.ones(2).numpy()[0] = 2


@pytest.mark.parametrize("surround", [compute_on, compute_by_default, lambda _: default_to_gpu()])
def test_the_compiler_gets_one_graph(surround: Any) -> None:
    y = torch.ones(2, device=GPU)
    torch.compiler.reset()
    with surround(GPU):
        compiled = torch.compile(lambda x: x.sin() + torch.ones(2), backend="eager", fullgraph=True)
        assert torch.equal(compiled(y), y.sin() + 1)


def test_a_generator_of_the_device_fills_a_new_tensor() -> None:
    """Version 0.5 made new tensors of evaluate on the GPU."""
    want = torch.randn(3, device=GPU, generator=torch.Generator(GPU).manual_seed(1))
    with MoveStrays(GPU):
        assert torch.equal(torch.randn(3, generator=torch.Generator(GPU).manual_seed(1)), want)


def test_other_errors_of_an_evaluation_stay() -> None:
    with MoveStrays(GPU), pytest.raises(RuntimeError, match="size"):
        torch.ones(3).cuda() + torch.ones(2)


@pytest.mark.parametrize("kind", ["tanh", "relu"])
def test_sizes_stay_on_the_host(kind: str) -> None:
    rnn, x = torch.nn.RNN(2, 3, nonlinearity=kind), torch.randn(4, 2, 2)

    def compute(lengths: Any) -> Any:
        packed = torch.nn.utils.rnn.pack_padded_sequence(x, lengths)
        padded = torch.nn.utils.rnn.pad_packed_sequence(rnn(packed, torch.zeros(1, 2, 3))[0])[0]
        return padded.tensor_split(lengths[1:])[1]

    want = compute(torch.tensor([4, 2]))
    rnn.cuda()
    with MoveStrays(GPU):
        torch.testing.assert_close(compute(torch.tensor([4, 2]).cuda()).cpu(), want)


def test_the_default_changes_only_the_device() -> None:
    torch.set_default_dtype(torch.float64)
    try:
        with default_to_gpu():
            made = [torch.zeros(1), torch.tensor([0.5]), torch.as_tensor(numpy.ones(1))]
            assert not torch.overrides.has_torch_function(made)
            assert torch.ones(1, device="cpu").is_cpu
        assert {(t.is_cuda, t.dtype) for t in made} == {(True, torch.float64)}
        assert (torch.zeros(1).is_cpu, torch.zeros(1).dtype) == (True, torch.float64)
    finally:
        torch.set_default_dtype(torch.float32)


PROGRAM = """
import torch
WEIGHTS, CALLS = torch.arange(3.0), []
def dataset(config):
    return [{"x": torch.randn(3)} for _ in range(32)]
def model(config):
    net = torch.nn.Sequential(torch.nn.Linear(3, 3), torch.nn.BatchNorm1d(3), torch.nn.Dropout())
    net.register_buffer("calls", torch.zeros(()))
    return net
def optimizer(model, config):
    return torch.optim.AdamW(model.parameters())
def loss(model, batch, step):
    y = model(batch.pop("x")) + torch.randn(3)
    model.calls = model.calls + 1
    CALLS.append(step)
    if step == 3 and len(CALLS) == 1:
        raise RuntimeError("cuDNN error")
    if step == 4 and not hasattr(model, "has_table"):
        model.has_table = True
        model.table = torch.ones(3) * WEIGHTS
    if step == 4:
        y = y * model.table
    return (y * WEIGHTS if step == 2 else y).square().sum()
"""


@pytest.fixture
def mode_calls(monkeypatch: pytest.MonkeyPatch) -> list[Any]:
    """Gets each function that passes through one of our modes."""
    hide_from_dynamo()  # it marks a module once, and must not miss the methods that are replaced here
    calls: list[Any] = []
    for mode in MoveStrays, torch.utils._device.DeviceContext:

        def count(self: Any, func: Any, *rest: Any, plain: Any = mode.__torch_function__) -> Any:
            calls.append(func)
            return plain(self, func, *rest)

        monkeypatch.setattr(mode, "__torch_function__", count)
    return calls


class Shards:
    """A lane of PROGRAM in this process."""

    def __init__(self, patch: pytest.MonkeyPatch, corrections: str) -> None:
        for owner, name in (SourceFileLoader, "get_code"), (os, "putenv"), (sys, "argv"):
            patch.setattr(owner, name, getattr(owner, name))  # the opening changes these
        patch.setattr(os.environ, "__class__", type(os.environ))
        patch.setattr(sys, "path", sys.path[:])
        patch.setenv("RINGLEADER_FUSED_KERNELS", "0")
        request: Any = {"file": "/program.py", "source": PROGRAM, "config": {}, "seed": 1}
        request |= {"device": "cuda", "recipe": True, "sparse": False, "shards": 1, "files": {}}
        request |= {"withheld": [], "project": "", "corrections": corrections}
        self.program, self.told = Program(request, []), []
        with patch.context() as opening:
            opening.setattr(torch.cuda, "is_initialized", lambda: False)
            self.program.open_network({"steps": 9, "steps_per_epoch": 3})
        self.lane, self.program.tell = Lane(self.program), self.told.append
        start: Any = {"name": "pytest", "alone": True, "restore": False, "fork": None}
        summed = self.lane.start({**start, "job": "", "constants": {}})["summed"]
        self.vector = Memory(4 * sum(t["shape"][0] for t in summed))

    def compute(self, step: int) -> tuple[Any, bytes, int]:
        """Returns the answer with the buffers, the gradient, and how often loss was called."""
        self.program.module.CALLS.clear()
        answer = self.lane.gradient(ask(0, step=step), self.vector.send())
        return answer, self.vector.bytes[:], len(self.program.module.CALLS)


def test_only_shards_with_strays_meet_a_mode(
    monkeypatch: pytest.MonkeyPatch, mode_calls: list[Any]
) -> None:
    released = Shards(monkeypatch, "")
    plain, stray = released.compute(1), released.compute(2)
    assert F.linear in mode_calls
    moving = Shards(monkeypatch, "gpu_default cpu_tensors")
    assert (moving.compute(1), Corrections.relevant) == (plain, {"gpu_default"})
    assert (moving.compute(2), Corrections.relevant) == (stray, {"gpu_default", "cpu_tensors"})

    bare = Shards(monkeypatch, "gpu_default")
    for _ in range(2):  # the process learns nothing
        mode_calls.clear()
        assert bare.compute(1) == plain
        assert F.linear not in mode_calls
        assert len(mode_calls) < 10  # the call of the backward pass
        assert bare.compute(2) == (*stray[:2], 2)
    [note] = [notice["note"] for notice in bare.told if "note" in notice]
    assert "computed twice" in note


def test_a_repetition_forgets_a_half_built_cache(monkeypatch: pytest.MonkeyPatch) -> None:
    released = Shards(monkeypatch, "").compute(4)
    assert Shards(monkeypatch, "gpu_default").compute(4) == (*released[:2], 2)


def test_a_repetition_hides_no_other_error(monkeypatch: pytest.MonkeyPatch) -> None:
    with pytest.raises(RuntimeError, match="cuDNN error"):
        Shards(monkeypatch, "gpu_default").compute(3)


def test_only_the_programs_code_meets_a_mode_in_an_update(mode_calls: list[Any]) -> None:
    p, stray = torch.ones(2, device=GPU, requires_grad=True), torch.ones(2)

    def closure() -> None:
        p.grad = p.detach() * stray

    class Own(torch.optim.SGD):
        def step(self) -> None:
            p.data.sub_(stray)
            super().step()

    usual, hooked = torch.optim.SGD([p], 0.5), torch.optim.SGD([p], 0.5)
    hooked.register_step_post_hook(lambda *_: p.data.sub_(stray))
    with move_in_update(GPU):
        usual.step(closure)
        mode_calls.clear()
        usual.step()
        assert len(mode_calls) < 4  # the profiler's
        hooked.step()
        Own([p], 0.5).step()
        assert (p * stray).tolist() == [-3, -3]
    assert not torch.overrides.has_torch_function([p])


def test_a_compiled_step_of_an_optimizer_keeps_the_mode() -> None:
    p = torch.ones(2, device=GPU, requires_grad=True)
    p.grad, optimizer = torch.ones_like(p), torch.optim.SGD([p], 0.5)
    step = torch.compile(optimizer.step, backend="eager")
    for want in 0.5, 0:
        with move_in_update(GPU):
            hide_from_dynamo()
            step()
            assert (p * torch.ones(2)).tolist() == [want, want]
        assert not torch.overrides.has_torch_function([p])
