"""A fork of a PyTorch program takes what was learned, and all settings from the new job."""

from __future__ import annotations

from typing import Any

import pytest
from jobs import Job

from ringleader_lane.core.errors import Refused

torch = pytest.importorskip("torch")


def make_program(frozen: bool = False, **parts: Any) -> dict[str, Any]:
    def model(config: Any) -> Any:
        layers = {name: torch.nn.Linear(parts.get("width", 2), 2) for name in ("body", "head")}
        network = torch.nn.ModuleDict(layers)
        network.register_buffer("margin", torch.tensor(parts.get("margin", 0.5)))
        network.register_buffer("drawn", torch.randn(2))
        network.body.requires_grad_(not frozen).train(not frozen)
        return network

    return {"model": model, "optimizer": over_all, **parts}


def over_all(model: Any, config: Any) -> Any:
    return torch.optim.AdamW(model.parameters(), lr=0.01)


def over_trained(model: Any, config: Any) -> Any:
    return torch.optim.AdamW([p for p in model.parameters() if p.requires_grad], lr=0.01)


def clip_and_step(model: Any, optimizer: Any) -> None:
    torch.nn.utils.clip_grad_norm_(model.parameters(), 1.0)
    optimizer.step()


def thaw_at_3(model: Any, optimizer: Any, step: int) -> None:
    optimizer.step()
    if step == 3:
        model.body.requires_grad_(True).train()
        if len(optimizer.param_groups[0]["params"]) == 2:
            optimizer.add_param_group({"params": model.body.parameters(), "lr": 0.001})


def read_state(job: Job, name: str) -> dict[str, Any]:
    return dict(job.keeper.parts.returned.state[job.keeper.network.get_parameter(name)])


@pytest.mark.parametrize("optimizer", [over_all, over_trained])
@pytest.mark.parametrize("update", [{}, {"update": clip_and_step}])
@pytest.mark.parametrize("freezes", [True, False])
def test_new_job_decides_what_is_frozen(optimizer: Any, update: Any, freezes: bool) -> None:
    source = Job(make_program(not freezes, optimizer=optimizer, **update), 4).train(4)
    fork = Job(make_program(freezes, optimizer=optimizer, **update), 8, source).train(8)
    before, after = source.read_weights(), fork.read_weights()
    assert (before["body.weight"] == after["body.weight"]) == freezes
    assert fork.keeper.network.body.training != freezes
    assert read_state(fork, "head.weight")["step"] == 8
    assert freezes or read_state(fork, "body.weight")["step"] == 4
    assert f"the fork {'freezes' if freezes else 'trains'} body.weight, body.bias" in fork.notes


@pytest.mark.parametrize("optimizer", [over_all, over_trained])
@pytest.mark.parametrize("recorded", [True, False])
def test_what_update_has_thawed_stays(optimizer: Any, recorded: bool) -> None:
    program = make_program(frozen=True, optimizer=optimizer, update=thaw_at_3)
    fork = Job(program, 12, Job(program, 6).train(6), recorded=recorded).train(12)
    assert fork.read_weights() == Job(program, 12).train(12).read_weights()
    assert fork.keeper.network.body.training
    assert ("goes on training body.weight" in fork.notes) == (
        optimizer is over_all and not recorded
    )


@pytest.mark.parametrize("freezes", [True, False])
def test_earlier_checkpoint_tells_its_beginning_by_its_groups(freezes: bool) -> None:
    programs = [
        make_program(f, optimizer=over_trained, update=clip_and_step)
        for f in (not freezes, freezes)
    ]
    fork = Job(programs[1], 8, Job(programs[0], 4).train(4), recorded=False)
    assert fork.keeper.network.body.weight.requires_grad != freezes


def test_moments_follow_their_parameters_to_other_groups() -> None:
    def regrouped(model: Any, config: Any) -> Any:
        plain = {"params": [model.head.bias, model.body.bias], "weight_decay": 0.0}
        decayed = {"params": [model.head.weight, model.body.weight], "weight_decay": 0.3}
        return torch.optim.AdamW([plain, decayed], lr=0.02, betas=(0.8, 0.9))

    source = Job(make_program(), 4).train(4)
    fork = Job(make_program(optimizer=regrouped), 8, source)
    groups = fork.keeper.parts.returned.param_groups
    assert [(g["lr"], g["weight_decay"], g["betas"]) for g in groups] == [
        (0.02, 0.0, (0.8, 0.9)),
        (0.02, 0.3, (0.8, 0.9)),
    ]
    for name, _ in fork.keeper.network.named_parameters():
        assert torch.equal(read_state(fork, name)["exp_avg"], read_state(source, name)["exp_avg"])
    assert "weight_decay from 0.01 to 0.3" in fork.notes


def test_learned_value_of_a_group_stays() -> None:
    class Growing(torch.optim.SGD):  # type: ignore[name-defined,misc]
        """Adapts d, as Prodigy does."""

        def step(self) -> None:
            self.param_groups[0]["d"] *= 2

    def program(d: float, rate: float) -> dict[str, Any]:
        return make_program(
            optimizer=lambda m, c: Growing([{"params": m.parameters(), "d": d}], rate)
        )

    fork = Job(program(5.0, 0.5), 8, Job(program(1.0, 1.0), 3).train(3))
    group = fork.keeper.parts.returned.param_groups[0]
    assert (group["d"], group["lr"]) == (8.0, 0.5)
    assert "keeps d = 8" in fork.notes


def test_unchanged_buffer_is_a_setting_unless_the_seed_differs() -> None:
    source = Job(make_program(), 4).train(4)
    fork = Job(make_program(margin=2.0), 8, source)
    assert fork.keeper.network.margin == 2.0
    assert "new values of margin" in fork.notes
    fork = Job(make_program(), 8, source, seed=1)
    assert fork.read_weights() == source.read_weights()
    assert "keeps the source's values of drawn" in fork.notes


@pytest.mark.parametrize(
    ("change", "cause"),
    [
        ({"optimizer": lambda m, c: torch.optim.RAdam(m.parameters())}, "to a RAdam.*of a AdamW"),
        ({"optimizer": lambda m, c: torch.optim.AdamW(m.parameters(), amsgrad=True)}, "amsgrad"),
    ],
)
def test_what_cannot_be_brought_over_is_refused(change: dict[str, Any], cause: str) -> None:
    with pytest.raises(Refused, match=f"{cause}.*--start-from"):
        Job(make_program(**change), 8, Job(make_program(), 4).train(4))


def test_other_shapes_get_no_advice_that_fails_too() -> None:
    want = r"has body.weight as float32 \[2, 3\], and the source has float32 \[2, 2\]; .* source$"
    with pytest.raises(Refused, match=want):
        Job(make_program(width=3), 8, Job(make_program(), 4).train(4))


@pytest.mark.parametrize(("before", "after"), [("", "all"), ("all", ""), ("body", "all")])
def test_names_match_with_and_without_compile(before: str, after: str) -> None:
    def optimizer(model: Any, config: Any) -> Any:
        return torch.optim.AdamW(model.parameters()), torch.optim.swa_utils.AveragedModel(model)

    def update(model: Any, optimizer: Any, step: int) -> None:
        if step == 1:
            model.body.requires_grad_(True).train()
        optimizer[0].step()
        optimizer[1].update_parameters(model)

    def program(compiled: str) -> dict[str, Any]:
        plain = make_program(frozen=True, optimizer=optimizer, update=update)

        def model(config: Any) -> Any:
            network = plain["model"](config)
            if compiled == "body":
                network.body = torch.compile(network.body, backend="eager")
            return torch.compile(network, backend="eager") if compiled == "all" else network

        return {**plain, "model": model}

    fork = Job(program(after), 8, Job(program(before), 8).train(4)).train(8)
    whole = Job(program(after), 8).train(8)
    assert fork.read_weights() == whole.read_weights()
    assert fork.keeper.settings == whole.keeper.settings
    averages = [job.keeper.parts.returned[1].state_dict() for job in (fork, whole)]
    torch.testing.assert_close(averages[0], averages[1], rtol=0, atol=0)
