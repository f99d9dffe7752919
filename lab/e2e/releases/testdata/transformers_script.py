"""A script for transformers whose callback halves a bias, after pauses that grow."""

from typing import Any

import torch
import transformers


class Waves(torch.nn.Module):
    def __init__(self) -> None:
        super().__init__()
        self.hidden, self.out = torch.nn.Linear(2, 7), torch.nn.Linear(7, 1)

    def forward(self, points: torch.Tensor) -> dict[str, torch.Tensor]:
        guess = self.out(self.hidden(points).tanh())[:, 0]
        return {"loss": torch.nn.functional.mse_loss(guess, points.prod(1))}


class Halve(transformers.TrainerCallback):
    def __init__(self) -> None:
        self.waited = 0
        self.steps: list[int] = []

    def on_step_end(self, args: Any, state: Any, control: Any, **others: Any) -> None:
        self.waited += 1
        if self.waited > len(self.steps):
            self.waited = 0
            self.steps.append(state.global_step)
            others["model"].hidden.bias.data /= 2


halve = Halve()
examples = [{"points": pair} for pair in torch.arange(60.0).sin().reshape(30, 2)]
settings = transformers.TrainingArguments(
    "output",
    max_steps=30,
    per_device_train_batch_size=3,
    learning_rate=0.02,
    save_strategy="no",
    report_to="none",
)
transformers.Trainer(Waves(), settings, train_dataset=examples, callbacks=[halve]).train()
print("kept:", halve.steps)
