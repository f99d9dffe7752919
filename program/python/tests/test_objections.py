"""A trainer gets an objection if its job would train something else than the library does."""

from __future__ import annotations

import copy
import re
from typing import Any

import pytest
from test_lightning import BASE, THIRDS, fit_program, lightning
from trainerjobs import Run, inspect_source

pytestmark = pytest.mark.filterwarnings("ignore")

ONE = {"shards": 1, "size": 8, "nproc": 1}
ACCUMULATED = {"shards": 2, "size": 4, "nproc": 1}
CUT = {"shards": 2, "size": 4}
TWO = {"shards": 2, "size": 8, "nproc": 2}


def write_step(setup: str, factor: str) -> str:
    return f"""
    def __init__(self):
        super().__init__()
        {setup}
    def training_step(self, batch, index):
        return super().training_step(batch, index) * ({factor})
"""


COUNT = "setattr(self, 'calls', self.calls + 1) or "
BUFFER = "self.register_buffer('scale', torch.ones(()))"
OUTSIDE = "outside = nn.Parameter(torch.ones(()))\n"
TRAINS_OUTSIDE = """
    def schedule(self, sgd):
        sgd.add_param_group({"params": [outside]})
        return sgd
"""

# The methods of Module and what follows them, the plan, and the objection, or "" for none.
TRAINERS: dict[str, tuple[str, dict[str, int], str]] = {
    "a counter that the loss reads": (
        write_step("self.calls = 0", COUNT + "1 / self.calls") + THIRDS,
        ACCUMULATED,
        "carried:model.calls",
    ),
    "that counter without accumulation": (write_step("self.calls = 0", COUNT + "1 / self.calls"), ONE, ""),
    "a counter that the loss ignores": (write_step("self.calls = 0", COUNT + "1") + THIRDS, ACCUMULATED, ""),
    "a buffer that each batch advances": (
        write_step(BUFFER, "self.scale.mul_(0.9).item()") + THIRDS,
        ACCUMULATED,
        "buffer:scale",
    ),
    "a buffer that stays": (write_step(BUFFER, "self.scale.fill_(0.9).item()") + THIRDS, ACCUMULATED, ""),
    "running statistics": (
        write_step("self.net.insert(1, nn.BatchNorm1d(6))", "1") + THIRDS,
        ACCUMULATED,
        "",
    ),
    "a loss over a batch that is split": (
        write_step("pass", "1 + batch[0].mean(0).square().sum()"),
        CUT,
        "split-batch",
    ),
    "a gradient hook": (
        write_step("self.net[0].weight.register_hook(lambda g: g + 0.01)", "1"),
        {"shards": 1, "size": 8},
        "gradient-hook",
    ),
    "a parameter outside that the optimizer lacks": (write_step("pass", "outside") + OUTSIDE, ONE, ""),
    "a weight that a hook clamps too early": (
        "    def optimizer_step(self, *given):\n"
        "        self.net[0].weight.data.clamp_(-0.1, 0.1)\n"
        "        super().optimizer_step(*given)",
        ONE,
        "early-change",
    ),
    "a gradient that a hook clips in each accumulated batch": (
        "    def on_after_backward(self):\n"
        "        nn.utils.clip_grad_norm_(self.parameters(), 0.05)\n" + THIRDS,
        ACCUMULATED,
        "early-change",
    ),
    "a gradient that a hook masks as often": (
        "    def on_after_backward(self):\n        self.net[0].weight.grad[0] = 0\n" + THIRDS,
        ACCUMULATED,
        "",
    ),
    "an average that a hook updates as early": (
        write_step(BUFFER, "1")
        + "    def on_before_zero_grad(self, _):\n"
        + "        self.scale.lerp_(self.net[0].bias.data.mean(), 0.1)",
        ONE,
        "",
    ),
}  # fmt: skip


def list_names(source: str, **plan: Any) -> list[str]:
    return [objection["name"] for objection in inspect_source(source, **plan)["objections"]]


def list_late_names(run: Run) -> list[str]:
    return re.findall(r"^objection (\S+): ", run.notes, re.MULTILINE)


def train_with_lightning(source: str) -> dict[str, Any]:
    program: dict[str, Any] = {}
    exec(source, program)
    module, *data, arguments = program["trainer"]({})
    quiet = "logger", "enable_checkpointing", "enable_progress_bar", "enable_model_summary"
    lightning.Trainer(**dict.fromkeys(quiet, False) | arguments, accelerator="cpu").fit(
        module, *data
    )
    return copy.deepcopy(module.state_dict())


@pytest.mark.parametrize("name", TRAINERS)
def test_a_job_objects_exactly_if_its_weights_differ_from_lightnings(name: str) -> None:
    methods, plan, expected = TRAINERS[name]
    run = Run(BASE + methods, **plan)
    names = {*list_names(BASE + methods, **plan), *list_late_names(run)}
    assert names == {expected} - {""}
    assert (run.measure(train_with_lightning(BASE + methods)) > 1e-5) == bool(expected)


def test_a_parameter_outside_that_the_optimizer_has() -> None:
    source = BASE + write_step("pass", "outside") + TRAINS_OUTSIDE + OUTSIDE
    assert list_names(source, **ONE) == ["parameter:outside"]


@pytest.mark.parametrize(("factor", "expected"), [("mean", ["gathered-loss"]), ("1", [])])
def test_what_the_strategy_reduces_is_measured(factor: str, expected: list[str]) -> None:
    reduced = f"[mean := self.trainer.strategy.reduce(batch[0].mean()), {factor}][1]"
    assert list_names(BASE + write_step("pass", reduced), **TWO) == expected


@pytest.mark.parametrize(
    ("metric", "logged", "expected"),
    [
        ("PearsonCorrCoef", "self.r, on_epoch=True", {"metric:model.r"}),
        ("PearsonCorrCoef", "self.r", set()),
        ("PearsonCorrCoef", "value, on_epoch=True", set()),
        ("MeanSquaredError", "self.r, on_epoch=True", set()),
    ],
)
def test_a_metric_whose_value_for_the_epoch_would_be_wrong(
    metric: str, logged: str, expected: set[str]
) -> None:
    methods = f"""
    def __init__(self):
        super().__init__()
        self.r = torchmetrics.{metric}()
    def training_step(self, batch, index):
        value = self.r(self.net(batch[0])[:, 0], batch[0][:, 0])
        self.log("r", {logged})
        return super().training_step(batch, index)
"""
    assert set(list_late_names(Run(BASE + methods, **ONE))) == expected


def test_checkpoints_that_only_hooks_would_write() -> None:
    hook = "    def on_train_epoch_end(self, *given): (given[0] if given else self.trainer).save_checkpoint('x')"
    assert set(list_late_names(Run(BASE + hook, **ONE))) == {"hook-checkpoint"}
    saver = f"class Saver(callbacks.Checkpoint):\n{hook}\narguments['callbacks'] = [Saver()]"
    assert list_names(BASE + saver, **ONE) == ["checkpoints:Saver"]


NAMESAKE = """
class ProgressBar(L.Callback):
    __module__ = "my_lightning"
    def on_train_epoch_end(self, trainer, module):
        module.net[0].weight.data *= 0.5
arguments["callbacks"] = [ProgressBar()]"""


def test_a_callback_with_a_name_of_the_library_is_called_in_new_runs() -> None:
    fit_program(BASE + NAMESAKE, corrections="namesakes", **ONE)
    assert inspect_source(BASE + NAMESAKE, **ONE)["relevant"] == "namesakes"
    assert Run(BASE + NAMESAKE, **ONE).digest == Run(BASE, **ONE).digest


@pytest.mark.parametrize(
    "size",
    [
        "int(os.environ.get('WORLD_SIZE', 1))",
        "int(os.environ['LOCAL_WORLD_SIZE']) + int(os.environ['LOCAL_RANK'])",
        "accelerate.PartialState().num_processes",
        *(
            f"{size} if isinstance(s := self.trainer.strategy, L.strategies.ParallelStrategy) else 1"
            for size in (
                "s.num_processes",
                "len(s.parallel_devices)",
                "s.distributed_sampler_kwargs['num_replicas']",
            )
        ),
    ],
)
def test_the_number_of_processes_is_torchruns_in_new_runs(size: str) -> None:
    def write_source(processes: str) -> str:
        return f"""{BASE}
    def schedule(self, sgd):
        import accelerate, os
        sgd.param_groups[0]["lr"] /= {processes}
        return sgd"""

    assert Run(write_source(size), corrections="world_size", **TWO).digest == (
        Run(write_source("2"), **TWO).digest
    )
    if "LOCAL" not in size:
        assert Run(write_source(size), **TWO).digest == Run(write_source("1"), **TWO).digest
