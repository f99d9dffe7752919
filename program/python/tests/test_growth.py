"""A table that grows in a fork trains like one that always had the rows, and never touched them."""

from __future__ import annotations

from typing import Any

import pytest
from jobs import Job

from ringleader_lane.core.errors import Refused
from ringleader_lane.usercode.blame import describe_error

torch = pytest.importorskip("torch")

OLD, NEW = 3, 5
FIRST = torch.linspace(-1, 2, 2 * NEW).view(NEW, 2)


def make_program(rows: int, make: Any, kind: Any = None) -> dict[str, Any]:
    def model(config: Any) -> Any:
        table = (kind or torch.nn.Embedding).from_pretrained(FIRST[:rows].clone(), freeze=False)
        return torch.nn.ModuleDict({"users": table})

    def update(model: Any, optimizer: Any, step: int) -> None:
        weight, first = model["users"].weight, optimizer[0]
        weight.grad[OLD if step < 3 else NEW :] = 0
        if isinstance(first, torch.optim.SparseAdam):
            weight.grad = weight.grad.to_sparse(1)
        first.step()

    return {"model": model, "optimizer": lambda m, _: [make(m.parameters())], "update": update}


@pytest.mark.parametrize(
    ("name", "settings"),
    [
        ("SGD", {"momentum": 0.9}),
        ("Adagrad", {"initial_accumulator_value": 0.5}),
        ("Adam", {"amsgrad": True}),
        ("SparseAdam", {}),
        ("RMSprop", {"centered": True, "momentum": 0.5}),
        ("Rprop", {}),
        ("Adadelta", {}),
    ],
)
def test_new_rows_begin_as_the_optimizer_makes_them(name: str, settings: dict[str, Any]) -> None:
    def make(parameters: Any) -> Any:
        return getattr(torch.optim, name)(parameters, lr=0.1, **settings)

    kind = torch.nn.EmbeddingBag if name == "SGD" else None
    fork = Job(make_program(NEW, make, kind), 6, Job(make_program(OLD, make, kind), 6).train(3))
    assert "the table users.weight grows from 3 to 5 rows" in fork.notes
    want = Job(make_program(NEW, make, kind), 6).train(6)
    assert fork.train(6).read_weights() == want.read_weights()


def test_a_moving_average_grows_too() -> None:
    def program(rows: int) -> dict[str, Any]:
        def optimizer(model: Any, _: Any) -> Any:
            return [torch.optim.SGD(model.parameters()), torch.optim.swa_utils.AveragedModel(model)]

        return {**make_program(rows, None), "optimizer": optimizer}

    source = Job(program(OLD), 6).train(3)
    source.keeper.parts.returned[1].module["users"].weight.data.fill_(7)
    average = Job(program(NEW), 6, source).keeper.parts.returned[1].module["users"].weight
    assert average.tolist() == [[7, 7]] * OLD + FIRST[OLD:].tolist()


def test_an_output_layer_grows_with_its_table() -> None:
    def program(rows: int) -> dict[str, Any]:
        def model(config: Any) -> Any:
            layers = {"ids": torch.nn.Embedding(rows, 2), "out": torch.nn.Linear(2, rows)}
            network = torch.nn.ModuleDict(layers)
            network.register_parameter("prior", torch.nn.Parameter(torch.zeros(rows)))
            return network

        return {"model": model, "optimizer": lambda m, _: torch.optim.Adam(m.parameters())}

    source = Job(program(OLD), 6).train(3)
    fork = Job(program(NEW), 6, source)
    for name, old in source.keeper.network.named_parameters():
        assert torch.equal(fork.keeper.network.get_parameter(name)[:OLD], old)
        assert f"the table {name} grows from 3 to 5 rows" in fork.notes
    fork.train(6)


def test_a_table_must_not_shrink() -> None:
    source = Job(make_program(NEW, torch.optim.Adam), 6).train(1)
    with pytest.raises(Refused, match=r"table users\.weight with 3 rows, .* has 5; .* may shrink$"):
        Job(make_program(OLD, torch.optim.Adam), 6, source)


@pytest.mark.parametrize("kind", ["Embedding", "EmbeddingBag"])
def test_an_id_beyond_its_table(kind: str) -> None:
    model = torch.nn.Sequential(getattr(torch.nn, kind)(3, 2))
    with pytest.raises((IndexError, RuntimeError)) as raised:
        model(torch.tensor([[1, 7]]))
    assert "the table 0.weight has 3 rows, and gets the id 7" in describe_error(
        raised.value, "a.py"
    )
