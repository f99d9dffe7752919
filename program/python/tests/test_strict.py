"""The Python side on the strict device. make test-python runs this file with that device."""

from __future__ import annotations

import collections
import dataclasses
import mmap
import os
import sys
import types
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, nullcontext
from importlib.machinery import SourceFileLoader
from typing import Any

import numpy
import pytest
from sums import Memory, WorkerSum

from ringleader_lane.core import gpu
from ringleader_lane.core.corrections import Corrections
from ringleader_lane.core.dynamo import hide_from_dynamo
from ringleader_lane.core.errors import Refused
from ringleader_lane.core.functions import split_loss
from ringleader_lane.core.memory import KEYS, ROW
from ringleader_lane.data.batches import LARGE, Batch, pack_batch
from ringleader_lane.runtime.program import Program
from ringleader_lane.server.lane import Lane
from ringleader_lane.step.words import BLOCK, OneByOne, Range, Words

torch = pytest.importorskip("torch")

from draws import ask  # noqa: E402

from ringleader_lane.torch import devicehash, devicesum, mean, senders  # noqa: E402
from ringleader_lane.torch.bulk import (  # noqa: E402
    CPU,
    copy_tensors,
    list_finite,
    transfer_tensors,
)
from ringleader_lane.torch.fused import Fused, Kernels, read_ptx  # noqa: E402
from ringleader_lane.torch.gradient import TorchGradient  # noqa: E402
from ringleader_lane.torch.moving import (  # noqa: E402
    MoveInLoss,
    MoveStrays,
    compute_on,
    default_to_gpu,
    move_batch,
    move_in_update,
)
from ringleader_lane.torch.staging import Staging  # noqa: E402
from ringleader_lane.torch.tensors import flat_bytes, hash_tensors  # noqa: E402
from ringleader_lane.trainers.lightning.logs import Logged  # noqa: E402

pytestmark = pytest.mark.skipif(not torch.cuda.is_available(), reason="needs the strict device")

GPU, F = torch.device("cuda"), torch.nn.functional
checkpoint = pytest.importorskip("torch.utils.checkpoint").checkpoint


@pytest.fixture(params=["operators", "kernels"])
def both_ways(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> None:
    kernels = Kernels(read_ptx()) if request.param == "kernels" else None
    monkeypatch.setattr(Fused, "kernels", kernels)


def hash_as_released(data: Any) -> int:
    """Is the hash of version 0.5, with whose workers a gang compares."""
    whole = len(data) // (8 * ROW) * 8 * ROW if data.storage_offset() % 8 == 0 else 0
    data = data.cpu().numpy()
    rows = data[:whole].view(numpy.int64).reshape(-1, ROW)
    parts = [data[whole:], rows.sum(0), rows.sum(1)] if whole else [data]
    numbers = [int(x) for part in parts for x in part]
    total = sum(x * int(KEYS[i % ROW]) * (i // ROW * 2 + 1) for i, x in enumerate(numbers))
    return (total + 2**63) % 2**64 - 2**63


@pytest.mark.usefixtures("both_ways")
def test_hashes_are_those_of_the_release(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(devicehash, "GROUP", 5)
    torch.manual_seed(0)
    sizes = [0, 1, 2048, 2049, 7, 3 * 2048, 11 * 2048 + 300, 2048, 0]
    tensors = [torch.randn(n).cuda() for n in sizes]
    tensors += [tensors[6][1:], tensors[5].view(3, -1).T, tensors[3].half(), tensors[4] > 0]
    for some in tensors, tensors[:1], tensors[2:3], tensors[4:5]:
        assert hash_tensors(some, GPU) == [hash_as_released(flat_bytes(t)) for t in some]


@pytest.mark.parametrize("count", [1, 3, 4, 5, 37, 64])
def test_the_first_rounds_of_a_norm(monkeypatch: pytest.MonkeyPatch, count: int) -> None:
    def sum_as_host(sums: list[float]) -> float:
        while len(sums) > 1:
            sums = [sum(sums[i : i + 2]) for i in range(0, len(sums), 2)]
        return sums[0]

    monkeypatch.setattr(mean, "FEW_SQUARES", 4)
    squares = torch.randn(count, dtype=torch.float64).mul(9).exp()
    few = mean.sum_pairs(squares.cuda()).tolist()
    assert len(few) <= 4
    assert sum_as_host(few) == sum_as_host(squares.tolist())


def test_tensors_of_any_kind_travel_together() -> None:
    tensors = [torch.tensor(3), torch.ones(3).bool(), torch.randn(2, 3).T, torch.zeros(0, 2)]
    tensors += [torch.randn(3).bfloat16(), torch.randn(2, dtype=torch.complex128).conj()]
    targets = [torch.empty_like(t, device=GPU) for t in tensors]
    copy_tensors(targets, tensors)
    assert all(map(torch.equal, transfer_tensors(targets, CPU), tensors))
    floats = [torch.tensor(v) for v in ([1.0], [1, torch.nan], [-torch.inf], [])]
    floats.append(floats[1].bfloat16())
    assert list_finite([t.cuda() for t in floats]) == [True, False, False, True, False]


class Layers:
    """A lane whose backward pass gives some of 12 parameters a gradient, the last one first."""

    def __init__(
        self,
        monkeypatch: pytest.MonkeyPatch,
        empty: bool = True,
        used: Sequence[int] = range(12),
        width: int = 4,
    ) -> None:
        monkeypatch.setattr(senders, "MIN_PIECE", 1)
        monkeypatch.setattr(devicesum, "CHUNK", 4)
        sizes = {f"p{i}": 1000 + i for i in range(12)}  # no block ends with a tensor
        self.size, self.empty, self.used = sum(sizes.values()), empty, used
        parameters = {
            name: torch.zeros(n, device=GPU).requires_grad_() for name, n in sizes.items()
        }
        self.gradient, self.words = TorchGradient(GPU, is_padded=False), Words()
        self.gradient.map_file(Memory(4 * self.size).send())
        self.gradient.arrange(parameters, sizes)
        self.sum = WorkerSum(self.size, width, numpy.zeros(-(-self.size // BLOCK)))
        self.told: list[tuple[list[Range], Any, Any]] = []
        self.after_backward: Callable[[], Any] = lambda: None
        self.add(self.draw_shards(1))  # the process learns
        assert not self.told
        self.sum.begin_pass()

    def tell(self, ranges: list[Range]) -> None:
        self.told.append((ranges, self.sum.words.copy(), self.sum.totals.copy()))

    def run_backward(self, shard: Any) -> None:
        parameters = list(self.gradient.parameters.values())
        slopes = torch.from_numpy(shard).cuda().split([len(p) for p in parameters])
        loss: Any = sum((parameters[i] * slopes[i]).sum() for i in self.used)
        self.gradient.run_backward(
            lambda: (loss.backward(), self.after_backward()), lambda _: None, [loss]
        )

    def add(self, shards: Any, stays: bool = False) -> list[Any]:
        request: Any = {**self.sum.request, "empty": self.empty, "stays": stays}
        self.words.begin(request, *self.sum.send())
        found = []
        with self.gradient.add_to(self.words):
            for left, shard in zip(reversed(range(len(shards))), shards, strict=True):
                self.gradient.tell_complete = None if left or stays else self.tell
                self.gradient.begin_shard(clear=False)
                self.run_backward(shard)
                self.gradient.hand_over()
                found.append(self.words.finish_shard())
        return found

    def draw_shards(self, count: int) -> Any:
        draw = numpy.random.default_rng(count)
        shards = draw.uniform(-0.5, 0.5, (count, self.size))
        shards[:, -1] = 300  # in the partial block
        shards[draw.random(shards.shape) < 5e-4] = 900
        is_used = numpy.repeat([i in self.used for i in range(12)], range(1000, 1012))
        return (shards * is_used).astype(numpy.float32)


ORDERS = {
    "as declared": range(12),
    "the first layer last": [11, *range(11)],
    "an unused head": range(10),
    "shuffled, with gaps": [5, 6, 7, 8, 10, 1, 0, 11, 4, 2],
}


@pytest.mark.parametrize("empty", [True, False])
@pytest.mark.parametrize("count", [1, 3])
@pytest.mark.parametrize(
    ("order", "width"), [*((o, 4) for o in ORDERS), ("shuffled, with gaps", 8)]
)
@pytest.mark.usefixtures("both_ways")
def test_words_that_leave_early_are_complete(
    monkeypatch: pytest.MonkeyPatch, count: int, empty: bool, order: str, width: int
) -> None:
    lane = Layers(monkeypatch, empty, ORDERS[order], width)
    if not empty:
        lane.sum.words[:] = 0
    shards = lane.draw_shards(count)
    lane.add(shards)
    lane.sum.check(shards, lane.words.list_carries())
    assert len(lane.told) >= 3
    told = numpy.zeros(lane.size, int)
    for ranges, words, totals in lane.told:
        for at, n in ranges:
            told[at : at + n] += 1
        buckets = numpy.minimum.reduceat(told, range(0, lane.size, lane.sum.request["bucket"])) > 0
        numpy.testing.assert_array_equal(words[told > 0], lane.sum.words[told > 0])
        numpy.testing.assert_array_equal(totals[buckets], lane.sum.totals[buckets])
    assert told.max() == 1
    assert told.mean() > 0.5


@pytest.mark.parametrize("width", [4, 8])
@pytest.mark.usefixtures("both_ways")
def test_a_sum_stays_until_it_is_fetched(monkeypatch: pytest.MonkeyPatch, width: int) -> None:
    lane = Layers(monkeypatch, width=width)
    shards = lane.draw_shards(3)
    lane.add(shards, stays=True)
    assert (lane.sum.words == 77).mean() > 0.5  # the host has converted only outgrown blocks
    lane.gradient.fetch_sum()
    lane.sum.check(shards, lane.words.list_carries())
    lane.add(shards)
    with pytest.raises(RuntimeError, match="no longer has"):
        lane.gradient.fetch_sum()


@pytest.mark.usefixtures("both_ways")
def test_the_limit_of_exact64(monkeypatch: pytest.MonkeyPatch) -> None:
    lane = Layers(monkeypatch, width=8)
    shards, limit = lane.draw_shards(2), numpy.float32(lane.sum.request["limit"])
    shards[:, 3000] = numpy.nextafter(-limit, limit), -limit
    assert [unfit["overflow"] for unfit in lane.add(shards)] == [-1, 3000]


@pytest.mark.parametrize("element", [5, 3000, 7000, 12000])
@pytest.mark.usefixtures("both_ways")
def test_a_nan_in_any_piece_is_named(monkeypatch: pytest.MonkeyPatch, element: int) -> None:
    lane = Layers(monkeypatch)
    shards = lane.draw_shards(2)
    shards[1, element] = numpy.nan
    assert [unfit["nan"] for unfit in lane.add(shards)] == [-1, element]


def test_a_late_change_of_a_sent_gradient_is_found(monkeypatch: pytest.MonkeyPatch) -> None:
    lane = Layers(monkeypatch)
    shards = lane.draw_shards(1)
    lane.after_backward = lambda: lane.gradient.parameters["p11"].grad.mul_(1)
    with pytest.raises(OneByOne):
        lane.add(shards)
    lane.sum.begin_pass()
    lane.add(shards)
    lane.sum.check(shards, lane.words.list_carries())


def test_a_hidden_write_to_an_unused_gradient_is_found(monkeypatch: pytest.MonkeyPatch) -> None:
    lane = Layers(monkeypatch, used=range(10))
    lane.after_backward = lambda: lane.gradient.parameters["p11"].grad.data.add_(0.5)
    with pytest.raises(OneByOne):
        lane.add(lane.draw_shards(1))


def test_a_piece_waits_for_the_streams_of_its_gradients(monkeypatch: pytest.MonkeyPatch) -> None:
    """The strict device has only one queue, so this test follows the calls."""
    kernel, awaited, entered = Layers(monkeypatch).gradient.kernel, [], []
    kernel.home = type("Home", (), {"wait_stream": staticmethod(awaited.append)})()
    streams = iter(["left", kernel.home, "right"])
    monkeypatch.setattr(torch.cuda, "current_stream", lambda: next(streams))
    monkeypatch.setattr(torch.cuda, "stream", lambda s: nullcontext(entered.append(s)))
    kernel.producers.clear()
    for _ in range(3):
        kernel.notice_stream()
    with kernel.join_streams():
        assert (sorted(awaited), entered) == (["left", "right"], [kernel.home])


def test_only_whole_pages_are_pinned(monkeypatch: pytest.MonkeyPatch) -> None:
    for pin in Layers(monkeypatch).gradient.pins:
        assert len(pin.held)
        assert pin.held.data_ptr() % mmap.PAGESIZE == 0


@dataclasses.dataclass(frozen=True, slots=True)
class Frozen:
    x: Any


class Slotted:
    __slots__ = ("x",)

    def __init__(self, x: Any) -> None:
        self.x = x


class Attributes(dict[str, Any]):
    @property
    def x(self) -> Any:
        return self["x"]


@pytest.mark.parametrize(
    "kind", [Frozen, Slotted, Attributes, types.SimpleNamespace, collections.namedtuple("T", "x")]
)
def test_a_batch_keeps_its_class(kind: Any) -> None:
    loop: list[Any] = ["text"]
    loop.append(loop)
    batch = kind(x=[kind(x=torch.ones(2)), loop])
    moved = move_batch(batch, GPU)
    assert type(moved) is type(moved.x[0]) is kind
    assert moved.x[0].x.is_cuda
    assert batch.x[0].x.is_cpu
    assert moved.x[1] is loop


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


def test_logged_values_of_both_devices() -> None:
    logged, value = Logged(), torch.ones(1, device=GPU)
    for name, x in ("a", value), ("b", 5), ("a", torch.tensor(2.0)), ("c", value * 7):
        logged.add(name, x, {})
    value += 1
    assert logged.reduce() == {"a": 1.5, "b": 5, "c": 7}
    assert logged.calls[0][1].item() == 1  # the update logs this value again


def test_named_sums_of_any_type() -> None:
    named = {"a": torch.tensor([2**40 + 1]).cuda(), "b": 2, "c": torch.tensor(0.5).half().cuda()}
    assert split_loss((0, named), "loss").sums == {"a": 2**40 + 1, "b": 2, "c": 0.5}
    with pytest.raises(Refused, match=r"d as a Tensor of shape \[2\]"):
        split_loss((0, {**named, "d": torch.ones(2).cuda()}), "loss")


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


def test_a_shortage_of_memory_is_refused(monkeypatch: pytest.MonkeyPatch) -> None:
    stats = {"num_ooms": 2}  # the strict device has no limit of memory
    monkeypatch.setattr(torch._C, "_cuda_memoryStats", lambda _: stats, raising=False)
    torch.cuda.init()
    with gpu.refuse_shortage("loss", "cuda"):
        pass
    with pytest.raises(Refused, match="memory") as caught, gpu.refuse_shortage("loss", "cuda"):
        stats["num_ooms"] += 1
    assert caught.value.local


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
    return (y * WEIGHTS if step == 2 else y).square().sum()
"""


@pytest.fixture
def mode_calls(monkeypatch: pytest.MonkeyPatch) -> list[Any]:
    """Gets each function that passes through one of our modes."""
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


def test_large_batches_are_read_ahead_into_pinned_memory(monkeypatch: pytest.MonkeyPatch) -> None:
    reads, plain, staging = [], os.preadv, Staging()
    monkeypatch.setattr(os, "preadv", lambda *given: (reads.append(1), plain(*given))[1])
    values = [torch.randn(size) for size in (LARGE, LARGE, LARGE, 5)]
    contents = [pack_batch(Batch(value, None)) for value in values]
    files = [Memory(len(content)) for content in contents]
    for file, content in zip(files, contents, strict=True):
        file.bytes[:] = content
    batches = []
    for expected, taken, total in (0, 0, 1), (1, 2, 3), (3, 3, 3):
        staging.expect_batch(files[expected].file.fileno())
        batches.append(staging.take_batch(files[taken].send()).value)
        assert len(reads) == total
    assert all(map(torch.equal, batches, [values[0], *values[2:]]))
    assert [t.is_pinned() for t in batches] == [True, True, False]
