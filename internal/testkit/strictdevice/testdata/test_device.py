"""The rules of the strict device. TestRules runs this file in a Python that has the device."""

import copy
import os
import signal
from collections.abc import Callable
from pathlib import Path

import pytest
import strictdevice
import torch
from torch import nn
from torch.nn import functional

GPU = "cuda"


def make(*shape: int) -> torch.Tensor:
    return torch.ones(shape, device=GPU, requires_grad=True)


def run_in_fork(function: Callable[[], object]) -> int:
    """Returns the exit code of a fork that calls the function: 1 if it raises a CUDA error."""
    if not (child := os.fork()):
        try:
            function()
        except RuntimeError as error:
            os._exit(1 if "CUDA" in str(error) else 2)
        except BaseException:
            os._exit(2)
        os._exit(0)
    return os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])


# Forks can use the device only before this process has, so these tests come first.


def test_a_failure_shows_at_the_next_wait_and_stays() -> None:
    def use() -> None:
        x = make(2)
        strictdevice.fail("CUDA error: an illegal memory access was encountered")
        try:
            y = x + 1
        except RuntimeError:
            pytest.fail("the failure shows before a wait")
        with pytest.raises(torch.AcceleratorError, match="illegal memory access"):
            y.sum().item()
        x + 1

    assert run_in_fork(use) == 1


def test_a_hung_kernel_blocks_the_next_wait() -> None:
    def use() -> None:
        total = make(2).sum()
        strictdevice.hang()
        signal.setitimer(signal.ITIMER_REAL, 0.2)
        total.item()

    assert run_in_fork(use) == -signal.SIGALRM


def test_a_fork_cannot_use_a_started_device() -> None:
    assert run_in_fork(lambda: make(2)) == 0
    x = make(2)
    assert run_in_fork(lambda: make(2)) == 1
    assert run_in_fork(lambda: x + 1) == 1


@pytest.mark.parametrize(
    ("call", "text"),
    [
        (lambda: make(2) + torch.ones(2), "same device"),
        (lambda: make(2, 2) @ torch.ones(2, 2), "same device"),
        (lambda: torch.cat([make(2), torch.ones(2)]), "same device"),
        (lambda: torch.ones(()).add_(make()), "same device"),
        (lambda: functional.embedding(torch.tensor([0]), make(2, 2)), "same device"),
        (lambda: torch.ones(2)[torch.tensor([0], device=GPU)], "device"),
        (lambda: torch._foreach_mul([make(2)], [torch.ones(2)]), "same device"),
        (lambda: make(2).detach().numpy(), "convert cuda:0"),
        (lambda: torch.rand(2, device=GPU, generator=torch.Generator()), "for generator"),
        (lambda: torch.rand(2, generator=torch.Generator(GPU)), "device"),
        (lambda: torch.ones(2, device="cuda:1"), "invalid device ordinal"),
    ],
)
def test_refuses(call: Callable[[], object], text: str) -> None:
    with pytest.raises((RuntimeError, TypeError), match=text):
        call()


def test_accepts_numbers_and_indices_of_the_host() -> None:
    x = torch.arange(3.0, device=GPU) * torch.tensor(2.0)
    x[torch.tensor([0])] = 7
    assert x[torch.tensor([2, 0])].tolist() == [4, 7]
    assert (8 // x).tolist() == [1, 4, 2]


def test_refuses_nondeterministic_operators_when_asked() -> None:
    scores, labels = make(1, 2, 3), torch.zeros(1, 3, dtype=torch.long, device=GPU)
    functional.cross_entropy(scores, labels)
    torch.use_deterministic_algorithms(True)
    try:
        functional.cross_entropy(scores, labels, reduction="none")
        with pytest.raises(RuntimeError, match="deterministic"):
            functional.cross_entropy(scores, labels)
        with pytest.raises(RuntimeError, match="deterministic"):
            functional.adaptive_avg_pool2d(make(1, 1, 5, 5), 2).sum().backward()
    finally:
        torch.use_deterministic_algorithms(False)


def test_the_host_cannot_read_its_memory() -> None:
    x = torch.empty(4, device=GPU)
    assert x.isnan().all()
    with open("/proc/self/mem", "rb", buffering=0) as memory, pytest.raises(OSError):
        os.pread(memory.fileno(), 4, x.data_ptr())


def test_a_download_arrives_at_the_next_wait() -> None:
    pinned = torch.zeros(2, pin_memory=True)
    pinned.copy_(torch.ones(2, device=GPU), non_blocking=True)
    event = torch.cuda.Event()
    event.record()
    assert pinned.tolist() == [0, 0]
    event.synchronize()
    assert pinned.tolist() == [1, 1]


def test_has_random_numbers_of_its_own() -> None:
    torch.manual_seed(3)
    dropped, on_host = functional.dropout(make(64)), torch.rand(8)
    torch.manual_seed(3)
    assert torch.equal(on_host, torch.rand(8))
    assert torch.equal(dropped, functional.dropout(make(64)))
    assert not torch.equal(dropped, functional.dropout(make(64)))
    torch.manual_seed(3)
    assert not torch.equal(on_host, torch.rand(8, device=GPU).cpu())


def test_views_share_memory_through_a_resize() -> None:
    whole = torch.zeros(4, device=GPU)
    part = whole[2:]
    whole.resize_(1000).fill_(5)
    assert part.tolist() == [5, 5]
    assert part.data_ptr() == whole.data_ptr() + 8


def test_trains_to_the_bits_of_the_host() -> None:
    table, norm = nn.Embedding(9, 4, sparse=True), nn.BatchNorm1d(3)
    first = nn.Sequential(table, nn.Conv1d(2, 3, 2), norm, nn.GELU(), nn.Linear(3, 1))

    def train(device: str) -> dict[str, torch.Tensor]:
        model = copy.deepcopy(copy.deepcopy(first).to(device))
        rows, rest = model[0].parameters(), model[1:].parameters()
        optimizers = torch.optim.SparseAdam(rows), torch.optim.AdamW(rest, foreach=True)
        for step in range(3):
            model.zero_grad()
            model(torch.tensor([[1, step], [4, 1]], device=device)).square().sum().backward()
            for optimizer in optimizers:
                optimizer.step()
        return model.cpu().state_dict()

    torch.testing.assert_close(train(GPU), train("cpu"), rtol=0, atol=0)


def test_counts_by_owner() -> None:
    ringleader = {"__name__": "ringleader_lane.any", "torch": torch}
    source = """
def hook(weight): weight.grad.mul_(2)
def run_step(loss, optimizer, weight):
    weight.register_post_accumulate_grad_hook(hook)
    loss().backward()
    optimizer.step()
    torch._foreach_abs([weight, weight])
    return weight.detach()[:2].cpu()
"""
    exec(source, ringleader)
    weight = make(3)
    torch.cuda.nvtx.mark("counted")
    ringleader["run_step"](lambda: weight.exp().sum(), torch.optim.SGD([weight]), weight)
    torch.cuda.nvtx.mark("")
    text = Path(os.environ["STRICT_DEVICE_COUNTS"]).read_text()
    lines = [line.split("\t") for line in text.splitlines() if line.startswith("counted")]
    # An operator touches 4 bytes for each number that it reads or writes.
    touched = [int(line[3]) // 4 for line in lines if line[2] == "touched"]
    assert touched == [3 + 3, 3 + 1, 1, 6 + 3, 3 + 3, 6 + 3, 6 + 6, 2]
    assert [" ".join(line[1:4] + line[5:]) for line in lines if line[2] != "touched"] == [
        "program launches 1 exp",
        "program launches 1 sum",
        "program launches 1 fill",
        "program launches 1 mul",
        "ringleader launches 1 mul",
        "program launches 1 _foreach_add",
        "ringleader launches 1 _foreach_abs",
        "ringleader down 8 copy",
        "ringleader pageable 8 copy",
        "ringleader waits 1 copy",
    ]
