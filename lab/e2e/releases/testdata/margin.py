"""A model with its own optimizer, whose forks and exports need the checkpoint's outline."""

import torch


class Model(torch.nn.Linear):
    def __init__(self, margin: float) -> None:
        super().__init__(1, 1)
        self.register_buffer("margin", torch.tensor(float(margin)))

    def get_extra_state(self) -> torch.Tensor:
        return torch.arange(3.0)

    def set_extra_state(self, state: torch.Tensor) -> None:
        """The extra state is a constant."""


def dataset(config: dict[str, float]) -> torch.Tensor:
    return torch.linspace(0, 1, 16).reshape(16, 1)


def model(config: dict[str, float]) -> Model:
    return Model(config["margin"])


def optimizer(model: Model, config: dict[str, float]) -> torch.optim.Optimizer:
    return torch.optim.SGD(model.parameters(), lr=0.1, momentum=0.5)


def loss(model: Model, batch: torch.Tensor) -> torch.Tensor:
    return torch.square(model(batch) - model.get_buffer("margin")).sum()
