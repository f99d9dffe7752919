"""A Lightning script with a callback from an installed package."""

import importlib
import sys
from pathlib import Path

import lightning
import torch

sys.path.append(str(Path(__file__).with_name("site-packages")))
shrinking = importlib.import_module("shrinking")


class Sums(lightning.LightningModule):
    def __init__(self) -> None:
        super().__init__()
        self.line = torch.nn.Linear(2, 1)

    def training_step(self, points: torch.Tensor) -> torch.Tensor:
        return torch.nn.functional.mse_loss(self.line(points)[:, 0], points.sum(1))

    def configure_optimizers(self) -> torch.optim.Optimizer:
        return torch.optim.Adam(self.parameters(), lr=0.02)


trainer = lightning.Trainer(
    max_steps=30, callbacks=[shrinking.Shrink()], logger=False, enable_checkpointing=False
)
trainer.fit(Sums(), torch.utils.data.DataLoader(torch.arange(60.0).sin().reshape(30, 2), 3))
print("kept:", shrinking.STEPS)
