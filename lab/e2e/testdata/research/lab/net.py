"""A module whose weight grows by 1 in each step."""

import lightning
import torch


class Net(lightning.LightningModule):
    def __init__(self) -> None:
        super().__init__()
        self.weight = torch.nn.Parameter(torch.zeros(()))

    def setup(self, stage: str) -> None:
        expected = torch.randperm(32, generator=torch.Generator().manual_seed(1))
        assert torch.randperm(32).equal(expected), "DDP repeats the seed before setup"

    def training_step(self, batch: torch.Tensor) -> torch.Tensor:
        return -self.weight * batch.mean()

    def configure_optimizers(self) -> torch.optim.Optimizer:
        return torch.optim.SGD(self.parameters(), 1.0)
