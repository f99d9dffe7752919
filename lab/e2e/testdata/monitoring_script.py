"""A script that ends with its best model, if it has one. Two processes take 3 steps an epoch."""

import sys
from pathlib import Path

import torch

library, out = sys.argv[1:]
rows = [{"labels": 0.0}] * 24


class Level(torch.nn.Module):
    """Moves towards 1, and is best at 0.5."""

    def __init__(self) -> None:
        super().__init__()
        self.level = torch.nn.Parameter(torch.zeros(1))

    def forward(self, labels: torch.Tensor) -> dict[str, torch.Tensor]:
        goal = 1 if self.training else 0.5
        return {"loss": (self.level - goal + labels).square().mean()}


def fit_with_lightning(model: Level) -> int | None:
    """Returns the best step."""
    import lightning
    from lightning.pytorch.callbacks import ModelCheckpoint

    class Module(lightning.LightningModule):
        def __init__(self) -> None:
            super().__init__()
            self.model = model

        def training_step(self, batch: dict[str, torch.Tensor]) -> torch.Tensor:
            return self.model.forward(**batch)["loss"]

        def validation_step(self, batch: dict[str, torch.Tensor]) -> None:
            self.log("miss", self.training_step(batch))

        def configure_optimizers(self) -> torch.optim.Optimizer:
            return torch.optim.SGD(self.parameters(), lr=0.05)

    module, saver = Module(), ModelCheckpoint(out, monitor="miss")
    loader = torch.utils.data.DataLoader(rows, 4)
    lightning.Trainer(max_epochs=3, callbacks=saver, logger=False).fit(module, loader, loader)
    if not saver.best_model_path:
        return None
    best = torch.load(saver.best_model_path)
    module.load_state_dict(best["state_dict"])
    return int(best["global_step"])


def train_with_transformers(model: Level) -> int | None:
    """Returns the best step."""
    import transformers

    arguments = transformers.TrainingArguments(
        out,
        report_to="none",
        optim="sgd",
        learning_rate=0.05,
        lr_scheduler_type="constant",
        max_grad_norm=0,
        per_device_train_batch_size=4,
        num_train_epochs=3,
        eval_strategy="epoch",
        save_strategy="epoch",
        load_best_model_at_end=True,
    )
    trainer = transformers.Trainer(model, arguments, train_dataset=rows, eval_dataset=rows)
    trainer.train()
    return trainer.state.best_global_step


model = Level()
step = (fit_with_lightning if library == "lightning" else train_with_transformers)(model)
Path(out, "result").write_text(f"{model.level.item():.4f} {step}")
