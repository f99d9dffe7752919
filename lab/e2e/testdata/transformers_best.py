"""A script of transformers that lists its checkpoints, with their weights."""

import json
import sys
from pathlib import Path

import torch
import transformers
from safetensors.torch import load_file

out, settings = Path(sys.argv[1]), json.loads(sys.argv[2])


class Level(torch.nn.Module):
    """Moves towards 1, and is best at 0.5."""

    def __init__(self) -> None:
        super().__init__()
        self.level = torch.nn.Parameter(torch.zeros(100))

    def forward(self, labels: torch.Tensor) -> dict[str, torch.Tensor]:
        return {"loss": (self.level - (1 if self.training else 0.5)).square().sum()}


class Shrink(transformers.TrainerCallback):
    def shrink(self, *_: object, model: Level, **__: object) -> None:
        model.level.data.mul_(0.9)


for hook in settings.pop("shrinks_in", "").split():
    setattr(Shrink, hook, Shrink.shrink)

arguments = transformers.TrainingArguments(
    str(out),
    report_to="none",
    use_cpu=True,
    optim="sgd",
    learning_rate=0.04,
    lr_scheduler_type="constant",
    max_grad_norm=0,
    per_device_train_batch_size=4,
    num_train_epochs=6,
    eval_strategy="epoch",
    metric_for_best_model="loss",
    load_best_model_at_end=True,
    **settings,
)
model, rows = Level(), [{"labels": float(i)} for i in range(12)]
transformers.Trainer(
    model, arguments, train_dataset=rows, eval_dataset=rows[:4], callbacks=[Shrink()]
).train()
with (out / "result").open("w") as result:
    print(f"{model.level[0]:.4f}", file=result)
    for folder in sorted(out.glob("checkpoint-*")):
        level = load_file(folder / "model.safetensors")["level"][0]
        print(folder.name, f"{level:.4f}", file=result)
