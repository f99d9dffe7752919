"""A fork of a program with Optax takes what was learned, and all settings from the new job."""

from __future__ import annotations

from typing import Any

import numpy
import pytest
from jobs import Job

from ringleader_lane.core.errors import Refused

optax = pytest.importorskip("optax")

SCHEDULES = {
    "cosine": optax.cosine_decay_schedule,
    "warm-up": lambda rate, n: optax.warmup_cosine_decay_schedule(0, rate, n // 2, n),
    "piecewise": lambda rate, n: optax.piecewise_constant_schedule(rate, {n // 3: 0.1}),
    "constant": lambda rate, n: rate,
}


@pytest.fixture(autouse=True)
def allow_used_jax(monkeypatch: pytest.MonkeyPatch) -> None:
    """No process is forked here."""
    monkeypatch.setattr("jax._src.xla_bridge.backends_are_initialized", lambda: False)


def make_program(optimizer: Any) -> dict[str, Any]:
    first = {"body": numpy.float32([1, 2]), "head": numpy.float32([3])}
    return {"init": lambda config: first, "optimizer": lambda config, steps: optimizer(steps)}


@pytest.mark.parametrize("name", SCHEDULES)
@pytest.mark.parametrize("sgd", [optax.sgd, optax.inject_hyperparams(optax.sgd)])
def test_fork_has_the_rates_of_the_new_schedule(name: str, sgd: Any) -> None:
    source = Job(make_program(lambda n: sgd(SCHEDULES[name](0.1, n))), 6).train(6)
    fork = Job(make_program(lambda n: sgd(SCHEDULES[name](0.05, n))), 16, source)
    schedule = SCHEDULES[name](0.05, 16)
    for step in range(6, 16):
        before = float(fork.keeper.arrays["head"][0])
        rate = (1 - float(fork.train(step + 1).keeper.arrays["head"][0]) / before) / 2
        assert rate == pytest.approx(
            float(schedule(step)) if callable(schedule) else schedule, abs=1e-6
        )


def test_fork_without_a_change_is_a_resume() -> None:
    program = make_program(lambda n: optax.adamw(optax.cosine_decay_schedule(0.1, n)))
    fork = Job(program, 10, Job(program, 10).train(4)).train(10)
    assert fork.read_weights() == Job(program, 10).train(10).read_weights()


@pytest.mark.parametrize("freezes", [True, False])
def test_new_job_decides_what_is_frozen(freezes: bool) -> None:
    def masked(frozen: bool) -> dict[str, Any]:
        labels = {"body": "frozen" if frozen else "trained", "head": "trained"}
        parts = {"trained": optax.adam(0.1), "frozen": optax.set_to_zero()}
        return make_program(lambda n: optax.multi_transform(parts, labels))

    source = Job(masked(not freezes), 4).train(4)
    after = Job(masked(freezes), 8, source).train(8).read_weights()
    assert (after["body"] == source.read_weights()["body"]) == freezes
    assert after["head"] == Job(masked(not freezes), 8).train(8).read_weights()["head"]


@pytest.mark.parametrize(
    ("optimizer", "cause"),
    [
        (optax.adabelief(0.1), "ScaleByBeliefState where the source has a ScaleByAdamState"),
        (optax.adamax(0.1), "power of 1 in .*nu.*, and the source to that of 2"),
        (optax.chain(optax.clip(1), optax.adam(0.1)), "another form"),
    ],
)
def test_other_transformation_is_refused(optimizer: Any, cause: str) -> None:
    source = Job(make_program(lambda n: optax.adam(0.1)), 4).train(4)
    with pytest.raises(Refused, match=f"{cause}.*--start-from"):
        Job(make_program(lambda n: optimizer), 8, source)


def test_other_settings_are_no_other_transformation() -> None:
    source = Job(make_program(lambda n: optax.adam(0.1)), 4).train(4)
    assert (
        Job(make_program(lambda n: optax.adam(0.3, 0.5, 0.6, 1e-3)), 8, source).train(8).step == 8
    )
