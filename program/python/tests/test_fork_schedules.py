"""After a fork, each step has the rate that a plain loop of the new job has there."""

from __future__ import annotations

import inspect
from collections.abc import Callable
from typing import Any

import pytest
from jobs import Job

from ringleader_lane.core.errors import Refused

torch = pytest.importorskip("torch")
lr = torch.optim.lr_scheduler
pytestmark = pytest.mark.filterwarnings("ignore::UserWarning")

Schedule = Callable[[Any, int], Any]  # gets the optimizer and the steps of the job


def rate_of(optimizer: Any) -> Any:
    return optimizer.param_groups[0]["lr"]


def warm_up_and_cosine(o: Any, n: int) -> Any:
    phases = [lr.LinearLR(o, 0.01, total_iters=n // 3), lr.CosineAnnealingLR(o, n - n // 3)]
    return lr.SequentialLR(o, phases, [n // 3])


def of_transformers(name: str, **settings: Any) -> Schedule:
    def make(o: Any, n: int) -> Any:
        optimization = pytest.importorskip("transformers.optimization")
        return optimization.get_scheduler(name, o, n // 3, n, scheduler_specific_kwargs=settings)

    return make


class Decay(lr.LRScheduler):  # type: ignore[name-defined,misc]
    def __init__(self, optimizer: Any, steps: int) -> None:
        self.factor = 0.1 ** (1 / steps)
        super().__init__(optimizer)

    def get_lr(self) -> list[float]:
        return [group["lr"] * self.factor for group in self.optimizer.param_groups]


class Handmade:
    """Has only its count in its state."""

    def __init__(self, optimizer: Any, steps: int) -> None:
        self.inner, self.steps, self.count = optimizer, steps, 0

    def step(self) -> None:
        self.count += 1
        for group in self.inner.param_groups:
            group["lr"] *= 1 - 1 / self.steps

    def state_dict(self) -> dict[str, int]:
        return {"count": self.count}

    def load_state_dict(self, state: dict[str, int]) -> None:
        self.count = state["count"]


SCHEDULES: dict[str, Schedule] = {
    "ChainedScheduler": lambda o, n: lr.ChainedScheduler(
        [lr.ConstantLR(o, 0.5, n // 2), lr.ExponentialLR(o, 1 - 1 / n)]
    ),
    "ConstantLR": lambda o, n: lr.ConstantLR(o, 0.25, n // 3),
    "CosineAnnealingLR": lr.CosineAnnealingLR,
    "CosineAnnealingWarmRestarts": lambda o, n: lr.CosineAnnealingWarmRestarts(o, n // 5, 2),
    "CyclicLR": lambda o, n: lr.CyclicLR(
        o, rate_of(o) / 10, rate_of(o), n // 6, mode="triangular2"
    ),
    "ExponentialLR": lambda o, n: lr.ExponentialLR(o, 1 - 2 / n),
    "LambdaLR": lambda o, n: lr.LambdaLR(o, lambda step: 1 - step / n),
    "LinearLR": lambda o, n: lr.LinearLR(o, 0.01, total_iters=n // 2),
    "MultiStepLR": lambda o, n: lr.MultiStepLR(o, [n // 3, 3 * n // 4]),
    "MultiplicativeLR": lambda o, n: lr.MultiplicativeLR(o, lambda _: 1 - 1 / n),
    "OneCycleLR": lambda o, n: lr.OneCycleLR(o, rate_of(o), total_steps=n),
    "PolynomialLR": lambda o, n: lr.PolynomialLR(o, n, 2),
    "SequentialLR": warm_up_and_cosine,
    "StepLR": lambda o, n: lr.StepLR(o, n // 3),
    "cosine with a floor": lambda o, n: lr.CosineAnnealingLR(o, n, 1e-4),
    "two beside each other": lambda o, n: [lr.StepLR(o, n // 3), lr.CosineAnnealingLR(o, n)],
    "a subclass": Decay,
    "a class of the program": Handmade,
    "none": lambda o, n: [],
    "transformers linear": of_transformers("linear"),
    "transformers cosine": of_transformers("cosine"),
    "transformers polynomial": of_transformers("polynomial"),
    "transformers inverse_sqrt": of_transformers("inverse_sqrt"),
    "transformers cosine_with_min_lr": of_transformers("cosine_with_min_lr", min_lr_rate=0.1),
}


def test_each_scheduler_of_torch_is_listed() -> None:
    kinds = {n for n, x in vars(lr).items() if inspect.isclass(x) and issubclass(x, lr.LRScheduler)}
    assert kinds - SCHEDULES.keys() == {"LRScheduler", "_LRScheduler", "ReduceLROnPlateau"}


def make_program(schedule: Schedule, rate: float = 0.1, every: int | None = None) -> dict[str, Any]:
    """With every, a function update steps the schedulers once in so many steps."""

    def optimizer(model: Any, config: Any, steps: int) -> list[Any]:
        groups = [{"params": [model.weight]}, {"params": [model.bias], "lr": rate / 4}]
        adam = torch.optim.AdamW(groups, lr=rate)
        made = schedule(adam, steps // (every or 1))
        return [adam, *(made if isinstance(made, list) else [made])]

    def update(model: Any, parts: list[Any], step: int) -> None:
        for part in parts if (step + 1) % (every or 1) == 0 else parts[:1]:
            part.step()

    program = {"model": lambda config: torch.nn.Linear(2, 2), "optimizer": optimizer}
    return {**program, "update": update} if every else program


def run_loop(program: dict[str, Any], steps: int) -> list[list[float]]:
    """Returns the rates of a loop that knows nothing of Ringleader."""
    model = program["model"]({})
    parts, rates = program["optimizer"](model, {}, steps), []
    for step in range(steps):
        rates.append([float(group["lr"]) for group in parts[0].param_groups])
        program.get("update", lambda _, parts, step: [p.step() for p in parts])(model, parts, step)
    return rates


@pytest.mark.parametrize("name", SCHEDULES)
@pytest.mark.parametrize("every", [None, 1, 2])
def test_fork_has_the_rates_of_a_plain_loop(name: str, every: int | None) -> None:
    for at, steps, rate in [(24, 48, 0.1), (12, 48, 0.1), (12, 24, 0.003), (4, 16, 0.5)]:
        source = Job(make_program(SCHEDULES[name], 0.1, every), 24).train(at)
        program = make_program(SCHEDULES[name], rate, every)
        fork = Job(program, steps, source).train(steps)
        assert fork.rates == run_loop(program, steps)[at:], (at, steps, rate)
        assert f"with the rate {fork.rates[0][0]:.6g}; its source had" in fork.notes


@pytest.mark.parametrize("name", SCHEDULES)
def test_fork_without_a_change_is_a_resume(name: str) -> None:
    program = make_program(SCHEDULES[name], every=1)
    source, whole = Job(program, 24).train(11), Job(program, 24).train(24)
    for fork in (True, False):
        assert Job(program, 24, source, fork=fork).train(24).read_weights() == whole.read_weights()


@pytest.mark.parametrize("old", ["CosineAnnealingLR", "OneCycleLR", "LambdaLR", "SequentialLR"])
@pytest.mark.parametrize("new", ["LinearLR", "StepLR", "none", "ChainedScheduler"])
def test_fork_with_another_scheduler(old: str, new: str) -> None:
    source = Job(make_program(SCHEDULES[old], every=2), 24).train(20)
    program = make_program(SCHEDULES[new], 0.2, every=2)
    fork = Job(program, 48, source).train(48)
    assert fork.rates == run_loop(program, 48)[20:]
    assert fork.keeper.parts.returned[0].param_groups[0]["betas"] == (0.9, 0.999)


def test_fork_steps_a_scheduler_at_its_interval() -> None:
    def by_epoch(o: Any, n: int) -> Any:
        return {"scheduler": lr.CosineAnnealingLR(o, n // 4), "interval": "epoch"}

    fork = Job(make_program(by_epoch), 40, Job(make_program(by_epoch), 20).train(18)).train(40)
    assert fork.rates == run_loop(make_program(lr.CosineAnnealingLR, every=4), 40)[18:]


def test_fork_of_a_fork() -> None:
    program, job = make_program(warm_up_and_cosine, every=1), None
    for steps in (12, 24, 60):
        job = Job(program, steps, job).train(steps)
    assert job and job.rates == run_loop(program, 60)[24:]


@pytest.mark.parametrize("name", ["none", "ExponentialLR"])
def test_fork_keeps_the_reductions_of_a_plateau(name: str) -> None:
    def make(rate: float) -> dict[str, Any]:
        def schedule(o: Any, n: int) -> list[Any]:
            other = SCHEDULES[name](o, n)
            return [lr.ReduceLROnPlateau(o, factor=0.5, patience=2), *([other] if other else [])]

        def update(model: Any, parts: list[Any], step: int) -> None:
            parts[0].step()
            parts[1].step(1.0)
            for other in parts[2:]:
                other.step()

        return {**make_program(schedule, rate), "update": update}

    fork = Job(make(0.4), 30, Job(make(0.1), 10).train(8)).train(30)
    assert fork.rates == [pytest.approx(rates) for rates in run_loop(make(0.4), 30)[8:]]


def set_rate(optimizer: Any, rate: float) -> None:
    for group in optimizer.param_groups:
        group["lr"] = rate


def decay_by_hand(model: Any, parts: list[Any], step: int) -> None:
    parts[0].step()
    if step % 4 == 3:
        set_rate(parts[0], rate_of(parts[0]) / 2)


@pytest.mark.parametrize("name", ["none", "ExponentialLR", "LambdaLR"])
def test_fork_drops_a_decay_that_the_new_update_lacks(name: str) -> None:
    source = Job({**make_program(SCHEDULES["none"]), "update": decay_by_hand}, 12).train(12)
    program = make_program(SCHEDULES[name], 0.05, every=1 if name == "none" else None)
    assert Job(program, 20, source).train(20).rates == run_loop(program, 20)[12:]


@pytest.mark.parametrize("rate", [0.1, 0.4])
def test_fork_keeps_a_decay_by_hand(rate: float) -> None:
    programs = [
        {**make_program(SCHEDULES["none"], r), "update": decay_by_hand} for r in (0.1, rate)
    ]
    fork = Job(programs[1], 20, Job(programs[0], 12).train(10)).train(20)
    assert fork.rates == run_loop(programs[1], 20)[10:]
    assert f"with the rate {rate / 4:.6g};" in fork.notes


def test_fork_finds_a_scheduler_inside_of_a_part() -> None:
    class Trainer:
        def __init__(self, parts: list[Any]) -> None:
            self.adam, self.cosine = parts

        def step(self) -> None:
            self.adam.step()
            self.cosine.step()

        def state_dict(self) -> dict[str, Any]:
            return {"schedule": self.cosine.state_dict(), "inner": [self.adam.state_dict()]}

        def load_state_dict(self, state: dict[str, Any]) -> None:
            self.adam.load_state_dict(state["inner"][0])
            self.cosine.load_state_dict(state["schedule"])

    plain = make_program(SCHEDULES["CosineAnnealingLR"])
    wrapped = {**plain, "optimizer": lambda m, c, steps: Trainer(plain["optimizer"](m, c, steps))}
    forks = [Job(p, 20, Job(p, 10).train(10)).train(20) for p in (plain, wrapped)]
    assert forks[0].read_weights() == forks[1].read_weights()


class ByEpoch(Handmade):
    def step(self, epoch: int) -> None:  # type: ignore[override]
        self.inner.param_groups[0]["lr"] = 1 - epoch / self.steps

    def state_dict(self) -> dict[str, int]:
        return {"count": 0, "steps": self.steps}


class Adaptive(Handmade):
    """Has a state that the gradients decide."""

    norm = 0.0

    def step(self) -> None:
        super().step()
        grad = next((p.grad for p in self.inner.param_groups[0]["params"]), None)
        self.norm += 0.0 if grad is None else float(grad.norm())

    def state_dict(self) -> dict[str, Any]:
        return {"count": self.count, "norm": self.norm}


def step_in_phases(model: Any, parts: list[Any], step: int, steps: int) -> None:
    parts[0].step()
    parts[1 if step < steps // 4 else 2].step()


@pytest.mark.parametrize(
    ("schedule", "update", "cause"),
    [
        (ByEpoch, lambda m, parts, step: parts[1].step(step), "ByEpoch that the fork cannot step"),
        (Adaptive, lambda m, parts: parts[1].step(), "state does not follow from its number"),
        (
            lambda o, n: [lr.LinearLR(o, total_iters=n // 4), lr.CosineAnnealingLR(o, n)],
            step_in_phases,
            "LinearLR that update has stepped only for a while",
        ),
    ],
)
def test_unknown_schedule_is_refused_without_a_dry_run(
    schedule: Schedule, update: Any, cause: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    program = {**make_program(schedule), "update": update}
    wanted = inspect.signature(update).parameters

    def call(model: Any, parts: Any, step: int) -> None:
        update(
            model, parts, **{k: v for k, v in {"step": step, "steps": 40}.items() if k in wanted}
        )

    fork = Job(program, 40, Job(program, 12).train(10)).train(40)
    assert fork.rates == run_loop({**program, "update": call}, 40)[10:]
    monkeypatch.setattr("ringleader_lane.torch.fork.dryrun.MAX_WORK", 0)
    with pytest.raises(Refused, match=f"{cause}.*--start-from"):
        Job(program, 40, Job(program, 12).train(10))
