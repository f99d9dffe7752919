"""A script of Lightning for two processes. It writes what fit has left, for a comparison."""

import json
import sys
from pathlib import Path
from typing import Any

import lightning
import torch
from lightning.pytorch.callbacks import Callback, ModelCheckpoint
from lightning.pytorch.loggers import CSVLogger
from torch.utils.data import DataLoader, DistributedSampler

out, order = Path(sys.argv[1]), sys.argv[2]
lightning.seed_everything(5)
points = torch.arange(13.0) / 13  # one process gets a repeated example


class Level(lightning.LightningModule):
    def __init__(self, rate: float) -> None:
        super().__init__()
        self.level, self.rate = torch.nn.Parameter(torch.zeros(1)), rate

    def training_step(self, batch: torch.Tensor) -> torch.Tensor:
        return (self.level - batch.max() - 9).square().mean()  # depends on a process's own batch

    def validation_step(self, _: torch.Tensor) -> None:
        self.log("level", self.level.sum())

    def train_dataloader(self) -> Any:
        ranks = self.trainer.world_size, self.trainer.global_rank
        samplers = {"own": DistributedSampler(points, *ranks, seed=3), "list": [*range(12, 2, -1)]}
        return DataLoader(points, 2, sampler=samplers.get(order))

    def configure_optimizers(self) -> Any:
        return torch.optim.SGD(self.parameters(), lr=self.rate)


class Remember(Callback):
    def on_train_epoch_end(self, trainer: Any, _: Any) -> None:
        self.batches, self.folder = len(trainer.train_dataloader), trainer.default_root_dir
        assert Path(trainer.log_dir)


saver, remember = ModelCheckpoint(out, monitor="level", mode="max", save_top_k=2), Remember()
trainer = lightning.Trainer(
    accelerator="cpu",
    devices=2,
    strategy="ddp",
    max_epochs=7,  # the last one has no validation
    check_val_every_n_epoch=2,
    accumulate_grad_batches=2,
    use_distributed_sampler=order != "own",
    callbacks=[saver, remember],
    logger=CSVLogger(out),
    default_root_dir=out,
    enable_progress_bar=False,
)
model = Level(0.02 * trainer.world_size)
trainer.fit(model, val_dataloaders=DataLoader(points, 7))
if trainer.is_global_zero:
    best = {Path(file).name: f"{score:.4f}" for file, score in saver.best_k_models.items()}
    left = [f"{model.level.item():.4f}", best, remember.batches, remember.folder == str(out)]
    (out / "result").write_text(json.dumps(left))
if torch.distributed.is_initialized():  # Gloo's threads may abort a process that just exits
    torch.distributed.barrier()
    torch.distributed.destroy_process_group()
