"""A script of Lightning that lists its best checkpoints, with their weights."""

import json
import sys
from pathlib import Path
from typing import Any

import lightning
import torch
from lightning.pytorch.callbacks import ModelCheckpoint
from torch.utils.data import DataLoader

out, settings = Path(sys.argv[1]), json.loads(sys.argv[2])
goal, shrinking = settings.pop("goal"), settings.pop("shrinks_in", "")
has_others = settings.pop("others", False)


class Level(lightning.LightningModule):
    """Moves towards 1, and is best at the goal."""

    def __init__(self) -> None:
        super().__init__()
        self.level = torch.nn.Parameter(torch.zeros(100))

    def training_step(self, batch: torch.Tensor) -> torch.Tensor:
        return (self.level - 1).square().sum()

    def validation_step(self, batch: torch.Tensor) -> None:
        self.log("miss", (self.level - goal).abs().mean())
        self.log("other", (self.level - 0.15).abs().mean())

    def configure_optimizers(self) -> Any:
        return torch.optim.SGD(self.parameters(), lr=0.02)


for hook in shrinking.split():
    setattr(Level, hook, lambda self: self.level.data.mul_(0.9))

NAME = "{epoch}-{step}-{miss:.3f}-{other:.3f}"
model = Level()
saver = ModelCheckpoint(out / "best", NAME if has_others else None, monitor="miss", save_top_k=2)
others = [
    ModelCheckpoint(out / "others", "second-" + NAME, monitor="other", save_top_k=2),
    ModelCheckpoint(out / "others", "all-" + NAME, save_top_k=-1),
]
savers: list[lightning.Callback] = [saver, *others] if has_others else [saver]
trainer = lightning.Trainer(
    max_epochs=3, accelerator="cpu", callbacks=savers, logger=False, **settings
)
loader: DataLoader[Any] = DataLoader(list(torch.ones(11)))  # type: ignore[arg-type]
trainer.fit(model, loader, loader)
with (out / "result").open("w") as result:
    print(Path(saver.best_model_path).name, f"{model.level[0]:.4f}", file=result)
    for path, score in sorted(saver.best_k_models.items()):
        level = Level.load_from_checkpoint(path).level[0]
        print(Path(path).name, f"{score:.4f} {level:.4f}", file=result)
    for file in sorted(out.glob("others/*.ckpt")):
        print(file.name, f"{Level.load_from_checkpoint(file).level[0]:.4f}", file=result)
