"""A LightningModule with dropout, a clipped gradient, and a learning rate that falls each step."""

from typing import Any

import lightning
import torch


class Waves(lightning.LightningModule):
    def __init__(self) -> None:
        super().__init__()
        self.hidden, self.out = torch.nn.Linear(2, 7), torch.nn.Linear(7, 1)

    def training_step(self, points: torch.Tensor, batch_idx: int) -> torch.Tensor:
        hidden = torch.nn.functional.dropout(self.hidden(points).relu(), 0.2)
        return torch.nn.functional.mse_loss(self.out(hidden)[:, 0], points.prod(1))

    def configure_optimizers(self) -> Any:
        adam = torch.optim.Adam(self.parameters(), lr=0.02)
        decay = torch.optim.lr_scheduler.ExponentialLR(adam, 0.97)
        return {"optimizer": adam, "lr_scheduler": {"scheduler": decay, "interval": "step"}}


def trainer(config: dict[str, int]) -> tuple[Any, ...]:
    points = torch.arange(120.0).sin().reshape(60, 2)
    loader = torch.utils.data.DataLoader(points, config.get("batch", 6), shuffle=True)
    return Waves(), loader, {"max_steps": 30, "gradient_clip_val": 0.5}
