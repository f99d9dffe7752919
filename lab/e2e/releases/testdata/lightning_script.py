"""A Lightning script whose callback keeps an average of a bias, and pulls the bias towards it."""

from typing import Any

import lightning
import torch


class Waves(lightning.LightningModule):
    def __init__(self) -> None:
        super().__init__()
        self.hidden, self.out = torch.nn.Linear(2, 7), torch.nn.Linear(7, 1)

    def training_step(self, points: torch.Tensor, batch_idx: int) -> torch.Tensor:
        guess = self.out(self.hidden(points).tanh())[:, 0]
        return torch.nn.functional.mse_loss(guess, points.prod(1))

    def configure_optimizers(self) -> Any:
        return torch.optim.Adam(self.parameters(), lr=0.02)


class Anchor(lightning.Callback):
    def __init__(self) -> None:
        self.total = torch.zeros(7)
        self.steps: list[int] = []

    def on_train_epoch_end(self, trainer: Any, module: Any) -> None:
        self.steps.append(trainer.global_step)
        self.total += module.hidden.bias.detach()
        module.hidden.bias.data.lerp_(self.total / len(self.steps), 0.5)


anchor = Anchor()
loader = torch.utils.data.DataLoader(torch.arange(60.0).sin().reshape(30, 2), 3, shuffle=True)
trainer = lightning.Trainer(
    max_steps=30, callbacks=[anchor], logger=False, enable_checkpointing=False
)
trainer.fit(Waves(), loader)
print("kept:", anchor.steps)
