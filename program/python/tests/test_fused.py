"""Interprets the shipped PTX of the fused kernels. make test-python gives it the strict device."""

from __future__ import annotations

import ctypes
import re
import types
from typing import Any

import numpy
import pytest

from ringleader_lane.core.errors import Refused
from ringleader_lane.step.words import BLOCK

torch = pytest.importorskip("torch")

from ringleader_lane.torch import fusedcheck  # noqa: E402
from ringleader_lane.torch.devicehash import begin_hashes  # noqa: E402
from ringleader_lane.torch.fused import Fused, Kernels, read_ptx  # noqa: E402
from ringleader_lane.torch.fusedcheck import BUCKET, SWITCH, Trial, start_kernels  # noqa: E402
from ringleader_lane.torch.mean import ROW, hash_vectors  # noqa: E402
from ringleader_lane.torch.senders import DeviceSender  # noqa: E402

pytestmark = pytest.mark.skipif(not torch.cuda.is_available(), reason="needs the strict device")

GPU = torch.device("cuda")


@pytest.fixture(autouse=True)
def without_kernels(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Fused, "kernels", None)


def start() -> list[str]:
    notes: list[str] = []
    start_kernels(GPU, notes.append)
    return notes


def edit_kernel(name: str, pattern: str, replacement: str) -> str:
    """Returns the PTX with a change in one kernel."""
    parts = read_ptx().split(".entry ")
    [at] = [i for i, part in enumerate(parts) if part.startswith(f"{name}(")]
    parts[at], changes = re.subn(pattern, replacement, parts[at])
    assert changes
    return ".entry ".join(parts)


def test_the_kernels_start_and_leave_the_generators_alone() -> None:
    def draw() -> list[float]:
        return [torch.rand(1).item(), torch.rand(1, device=GPU).item()]

    torch.manual_seed(0)
    wanted = draw()
    torch.manual_seed(0)
    assert start() == []
    assert Fused.kernels
    assert draw() == wanted


@pytest.mark.parametrize("blocks", [4, 5, 8, 15, 16, 17, 64, 65, 2345])
def test_kernels_equal_the_operators(blocks: int) -> None:
    assert Trial(GPU, blocks, seed=blocks).list_differing(Kernels(read_ptx())) == []


@pytest.mark.parametrize("seed", range(4))
def test_floats_of_any_size(seed: int) -> None:
    trial = Trial(GPU, 300, seed)
    random = numpy.random.default_rng(seed)
    powers = random.integers(-150, 120, (4, 300)).repeat(BLOCK, 1)
    trial.floats.mul_(torch.from_numpy(2.0**powers).cuda())
    trial.exponents[:] = random.integers(-96, 97, 300)
    trial.scalars.update(scale=1, eps=seed % 2 * 1e-8)
    assert trial.list_differing(Kernels(read_ptx())) == []


def test_empty_and_unaligned_tensors() -> None:
    memory = torch.randint(256, [20_000], dtype=torch.uint8).cuda()
    lists = [[], [memory[:0]], [memory[1:]], [memory[:0], memory[8:], memory[4:], memory[:0]]]

    def compute() -> list[Any]:
        return [*(begin_hashes(x)() for x in lists), hash_vectors([torch.zeros(0, device=GPU)])]

    wanted = compute()
    assert start() == []
    assert compute() == wanted


LOST_ADDITION = (r"atom\.global\.add\.u64\s+%rd\d+,", "st.global.u64")
HALF_A_WARP = (r"(mov\.u32\s+%r\d+), 16;", r"\1, 8;")
FAULTS = [
    ("add_shard32", r"min\.s32", "max.s32"),  # the exponents are wrong
    ("add_shard32", r"setp\.geu\.f32", "setp.ge.f32"),  # NaN fits
    (
        "add_shard32",
        r"cvt\.rni\.s32\.f32\s+(%r\d+), (%f\d+);",
        r"add.rn.f32 \2, \2, 0f3A000000; \g<0>",
    ),  # ties round up
    ("add_shard32", *HALF_A_WARP),
    (
        "add_shard64",
        r"cvt\.rni\.s64\.f64\s+%rd\d+, (%fd\d+);",
        r"add.rn.f64 \1, \1, 0d3F50000000000000; \g<0>",
    ),  # ties round up
    ("add_shard64", *HALF_A_WARP),
    ("take_mean64", *LOST_ADDITION),
    ("take_mean64", r"cvt\.rn\.f64\.s64", "cvt.rn.f64.u64"),
    ("take_mean32", *LOST_ADDITION),
    ("take_mean32", r"add\.rn\.f64", "max.f64"),
    ("take_mean32", r"setp\.lt\.s32", "setp.le.s32"),  # ignores the first carried block
    (
        "update_adam",
        r"div\.rn\.f32\s+(%f\d+), (%f\d+), (%f\d+);",
        r"rcp.rn.f32 \1, \3; mul.rn.f32 \1, \1, \2;",
    ),
    ("update_adam", r"setp\.le\.s64", "setp.lt.s64"),  # a run ends one element late
    ("update_momentum", r"setp\.gt\.f32", "setp.ge.f32"),  # the sign of 0
    ("update_momentum", r"setp\.gt\.f32", "setp.gtu.f32"),  # the sign of NaN
    ("sum_table", *LOST_ADDITION),
    ("weigh_rows", *HALF_A_WARP),
    ("weigh_tails", r"ld\.global\.u8", "ld.global.s8"),
]


@pytest.mark.parametrize(("name", "pattern", "replacement"), FAULTS)
def test_the_check_finds_a_planted_fault(
    monkeypatch: pytest.MonkeyPatch, name: str, pattern: str, replacement: str
) -> None:
    ptx = edit_kernel(name, pattern, replacement)
    monkeypatch.setattr(fusedcheck, "read_ptx", lambda: ptx)
    [note] = start()
    # The tensors with rows have tails too.
    assert note.endswith(f"wrong results for {'weigh_rows, ' * (name == 'weigh_tails')}{name}")
    assert Fused.kernels is None


def test_each_kernel_has_a_planted_fault_and_far_indices() -> None:
    assert {name for name, *_ in FAULTS} == STRIDES.keys() == Kernels(read_ptx()).functions.keys()


def test_a_driver_that_refuses_the_ptx(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(fusedcheck, "read_ptx", lambda: edit_kernel("sum_table", "ret;", "new;"))
    [note] = start()
    assert "status 218 of cuModuleLoadData" in note
    assert Fused.kernels is None


def test_a_missing_driver(monkeypatch: pytest.MonkeyPatch) -> None:
    load = ctypes.CDLL
    monkeypatch.setattr(ctypes, "CDLL", lambda name: load(f"missing-{name}"))
    [note] = start()
    assert "libcuda.so.1" in note
    assert Fused.kernels is None


def test_another_vendor_gets_no_note(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(torch.version, "hip", "6.4")
    assert start() == []
    assert Fused.kernels is None


def test_the_switch(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(SWITCH, "0")
    assert start() == []
    assert Fused.kernels is None
    monkeypatch.setenv(SWITCH, "maybe")
    with pytest.raises(Refused, match=f"{SWITCH}=maybe.*want 0 or 1"):
        start()


def test_only_large_models_have_many_pieces() -> None:
    def count_pieces(size: int) -> int:
        return size // DeviceSender.count_least(types.SimpleNamespace(size=size))

    sizes = [3_000_000, 25_000_000, 124_000_000, 10**9]
    assert list(map(count_pieces, sizes)) == [2, 6, 6, 6]
    start()
    assert list(map(count_pieces, sizes)) == [2, 6, 7, 24]


SKIPPED = BUCKET << 24  # elements, more than 2^34
# For each kernel: the elements of a thread block, and how much each leading argument grows with an
# element. That is in bytes for a pointer.
STRIDES = {
    "add_shard32": (2048, [4, 4, 4 / BLOCK, 1 / BLOCK, 1 / BLOCK, 8 / BLOCK, 1 / BLOCK]),
    "add_shard64": (2048, [8, 4, 4 / BLOCK, 1 / BLOCK, 1 / BLOCK, 8 / BLOCK, 1 / BLOCK]),
    "take_mean32": (4096, [4, 4, 8 / BUCKET, 8 / 4096, 1 / BLOCK, 0, 8 / BLOCK, 4 / BLOCK]),
    "take_mean64": (4096, [4, 8, 8 / BUCKET, 8 / 4096, 1 / BLOCK]),
    "weigh_tails": (256, [8, 0, 8, 8, 1]),
    "update_adam": (2048, [4, 4, 4, 4]),
    "update_momentum": (2048, [4, 4, 4]),
    "sum_table": (8 * ROW, [8 / ROW, 0, 4, 1 / ROW]),
    "weigh_rows": (8 * 2048, [8 / 2048, 8 / 2048, 0, 8 / 2048, 0, 8 / 2048, 8 / 2048, 1 / 2048]),
}


class FarKernels(Kernels):
    """Treats one kernel's tensors as the ends of huge ones, and runs only the end of its grid."""

    def __init__(self, name: str) -> None:
        self.far = name
        first = SKIPPED // STRIDES[name][0]
        shifted = rf"add.u32 \1, %ctaid.x, {first};"
        super().__init__(edit_kernel(name, r"mov\.u32\s+(%r\d+), %ctaid\.x;", shifted))

    def launch(self, name: str, threads: int, *arguments: Any) -> None:
        moved = list(arguments)
        if name == self.far:
            strides = STRIDES[name][1]
            for i, stride in enumerate(strides):
                if isinstance(arguments[i], torch.Tensor):
                    moved[i] = arguments[i].data_ptr() - round(stride * SKIPPED)
                else:
                    moved[i] += round(stride * SKIPPED)
            if name.startswith("update"):
                moved[len(strides)] = arguments[len(strides)] + SKIPPED  # the ends of the runs
            if name == "weigh_rows":
                moved[2] = arguments[2] - 4 * SKIPPED  # the addresses of the tensors
            if name == "weigh_tails":
                moved[1] = arguments[1] - SKIPPED
        super().launch(name, threads, *moved)


@pytest.mark.parametrize("name", STRIDES)
def test_indices_beyond_32_bits(name: str) -> None:
    assert Trial(GPU).list_differing(FarKernels(name)) == []
