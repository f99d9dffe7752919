"""The Python side on the strict device. make test-python runs this file with that device."""

from __future__ import annotations

import collections
import dataclasses
import mmap
import os
import types
from collections.abc import Callable, Sequence
from contextlib import nullcontext
from typing import Any

import numpy
import pytest
from sums import Memory, WorkerSum

from ringleader_lane.core import gpu
from ringleader_lane.core.errors import Refused
from ringleader_lane.core.functions import split_loss
from ringleader_lane.core.memory import KEYS, ROW
from ringleader_lane.data.batches import LARGE, Batch, pack_batch
from ringleader_lane.step.words import BLOCK, OneByOne, Range, Words

torch = pytest.importorskip("torch")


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
    move_batch,
)
from ringleader_lane.torch.staging import Staging  # noqa: E402
from ringleader_lane.torch.tensors import flat_bytes, hash_tensors  # noqa: E402
from ringleader_lane.trainers.lightning.logs import Logged  # noqa: E402

pytestmark = pytest.mark.skipif(not torch.cuda.is_available(), reason="needs the strict device")

GPU = torch.device("cuda")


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


def test_a_shortage_of_memory_is_refused(monkeypatch: pytest.MonkeyPatch) -> None:
    stats = {"num_ooms": 2}  # the strict device has no limit of memory
    monkeypatch.setattr(torch._C, "_cuda_memoryStats", lambda _: stats, raising=False)
    torch.cuda.init()
    with gpu.refuse_shortage("loss", "cuda"):
        pass
    with pytest.raises(Refused, match="memory") as caught, gpu.refuse_shortage("loss", "cuda"):
        stats["num_ooms"] += 1
    assert caught.value.local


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
