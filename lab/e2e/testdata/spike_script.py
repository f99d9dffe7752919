"""Trains the regression of spike.py with Lightning. Its logger and its callback write files."""

import sys
from pathlib import Path
from typing import Any

import lightning
import spike
import torch
from lightning.pytorch.loggers import CSVLogger

FAULT, OUT = sys.argv[1:]


class Regression(lightning.LightningModule):
    def __init__(self) -> None:
        super().__init__()
        self.net = spike.model(None)

    def training_step(self, batch: list[torch.Tensor]) -> Any:
        loss = spike.loss(self.net, batch[0]) / len(batch[0])
        self.log("train_loss", loss)
        return loss

    def configure_optimizers(self) -> torch.optim.Optimizer:
        return torch.optim.Adam(self.parameters(), lr=0.01)


class Batches(torch.utils.data.BatchSampler):
    pass


class Saver(lightning.Callback):
    def on_train_batch_end(self, trainer: lightning.Trainer, module: Any, *_: object) -> None:
        torch.save(module.state_dict(), f"{OUT}/next.pt")
        Path(OUT, "next.pt").replace(f"{OUT}/last.pt")
        with Path(OUT, "steps.txt").open("a") as steps:
            print(trainer.global_step, file=steps)


lightning.seed_everything(1)
data = torch.utils.data.TensorDataset(spike.make_rows(FAULT))
trainer = lightning.Trainer(max_epochs=1, logger=CSVLogger(OUT), callbacks=[Saver()])
loader = torch.utils.data.DataLoader(data, batch_size=500, shuffle=True)
if FAULT == "nan":  # for the job, each batch of a custom batch sampler is one example
    loader = torch.utils.data.DataLoader(data, batch_sampler=Batches(loader.sampler, 500, False))
trainer.fit(Regression(), loader)
