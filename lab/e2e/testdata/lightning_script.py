"""A script of Lightning with a hook, a random split, a best checkpoint, and code after fit."""

import argparse
import os
import tempfile
from pathlib import Path
from typing import Any

import lightning
import torch
from lightning.pytorch.callbacks import ModelCheckpoint
from lightning.pytorch.loggers import CSVLogger
from torch.utils.data import DataLoader, random_split


class Level(lightning.LightningModule):
    """Moves towards 1, and is best at 0.5."""

    def __init__(self) -> None:
        super().__init__()
        self.level, self.epochs = torch.nn.Parameter(torch.zeros(1)), 0

    def training_step(self, batch: torch.Tensor) -> torch.Tensor:
        return (self.level - 1 + 0 * batch).square().mean()

    def validation_step(self, batch: torch.Tensor) -> None:
        self.log("miss", (self.level - 0.5).abs().sum())
        self.log("held_out", batch.sum())

    def on_train_epoch_end(self) -> None:
        self.epochs += 1
        if options.unsteady:
            self.process = os.getpid()
        if options.interval:
            Path(self.trainer.default_root_dir, "sample").touch()
        self.trainer.should_stop = self.epochs == options.epochs

    def configure_optimizers(self) -> Any:
        return torch.optim.SGD(self.parameters(), lr=0.05)


def collate(examples: list[torch.Tensor]) -> torch.Tensor:
    return torch.stack(examples) + options.shift * model.epochs


parser = argparse.ArgumentParser()
parser.add_argument("--out", type=Path)
parser.add_argument("--epochs", type=int, default=4)
parser.add_argument("--tag")
parser.add_argument("--twice", action="store_true")
parser.add_argument("--interval", type=int, help="batches between two validations")
parser.add_argument("--shift", action="store_true", help="the data follows a hook")
parser.add_argument("--unsteady", action="store_true", help="a hook keeps a value of its process")
parser.add_argument("--started-in", default=".", help="each process must have this directory")
options = parser.parse_args()
assert Path().samefile(options.started_in)

train, held = random_split(torch.arange(30.0), [22, 8])
with tempfile.TemporaryDirectory() as folder:  # a worker must not leave this block
    model, saver = Level(), ModelCheckpoint(folder, monitor="miss")
    trainer = lightning.Trainer(
        max_epochs=9999,
        callbacks=saver,
        default_root_dir=options.out,
        logger=CSVLogger(options.out),
        val_check_interval=options.interval,
    )
    trainer.fit(model, DataLoader(train, 4, shuffle=True, collate_fn=collate), DataLoader(held, 8))
    best = Level.load_from_checkpoint(saver.best_model_path, map_location="cpu")
torch.distributed.barrier()  # as in a script for torchrun
torch.distributed.all_reduce(best.level.data)
torch.distributed.destroy_process_group()
with (options.out / "result").open("a") as out:
    has_split = trainer.callback_metrics["held_out"] == sum(held)
    print(options.tag, trainer.global_step, model.epochs, bool(has_split), file=out, end=" ")
    print(f"{model.level.item():.4f} {best.level.item():.4f}", file=out)
if options.twice:
    trainer.fit(model, DataLoader(train, 4))
