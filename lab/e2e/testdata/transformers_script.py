"""A script of transformers that asks for the GPU, with a best model, and code after train."""

import sys
from pathlib import Path

import torch
import transformers

device = torch.device("cuda" if torch.cuda.is_available() else "cpu")
if device.type == "cuda":
    print(torch.cuda.get_device_name(), torch.cuda.is_bf16_supported())
target = torch.ones(1, device=device)


class Level(torch.nn.Module):
    """Moves towards 1, and is best at 0.5."""

    def __init__(self) -> None:
        super().__init__()
        self.level = torch.nn.Parameter(torch.zeros(1))

    def forward(self, labels: torch.Tensor) -> dict[str, torch.Tensor]:
        goal = target if self.training else target / 2
        return {"loss": (self.level - goal + 0 * labels).square().mean()}


arguments = transformers.TrainingArguments(
    sys.argv[1],
    report_to="none",
    optim="sgd",
    learning_rate=0.05,
    lr_scheduler_type="constant",
    max_grad_norm=0,
    per_device_train_batch_size=4,
    num_train_epochs=50,
    eval_strategy="epoch",
    save_strategy="epoch",
    load_best_model_at_end=True,
)
rows = [{"labels": float(i)} for i in range(22)]
stopper = transformers.EarlyStoppingCallback(2)
trainer = transformers.Trainer(
    Level().to(device), arguments, train_dataset=rows, eval_dataset=rows[:4], callbacks=[stopper]
)
output = trainer.train()
trainer.evaluate()
with (Path(sys.argv[1]) / "result").open("a") as out:
    folder = Path(trainer.state.best_model_checkpoint)
    level = trainer.model.level
    print(
        output.global_step,
        folder.name,
        folder.exists(),
        f"{level.item():.4f}",
        level.device.type,
        file=out,
    )
