"""A Trainer of transformers with weight decay, a warm-up and a cosine schedule."""

import tempfile

import torch
import transformers


class Signs(torch.nn.Module):
    def __init__(self) -> None:
        super().__init__()
        self.layers = torch.nn.Sequential(torch.nn.Linear(3, 5), torch.nn.LayerNorm(5))

    def forward(self, point: torch.Tensor, labels: torch.Tensor) -> dict[str, torch.Tensor]:
        return {"loss": torch.nn.functional.cross_entropy(self.layers(point), labels)}


def trainer(config: dict[str, int]) -> transformers.Trainer:
    points = torch.arange(180.0).cos().reshape(60, 3)
    arguments = transformers.TrainingArguments(
        tempfile.gettempdir(),
        use_cpu=True,
        report_to="none",
        per_device_train_batch_size=config.get("batch", 6),
        max_steps=30,
        learning_rate=0.02,
        lr_scheduler_type="cosine",
        warmup_steps=5,
        weight_decay=0.1,
    )
    examples = [{"point": p, "labels": int((p > 0).sum())} for p in points]
    return transformers.Trainer(Signs(), arguments, train_dataset=examples)
