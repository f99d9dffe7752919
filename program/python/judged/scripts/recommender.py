"""RecTools: SASRec, whose fit makes the loaders and calls Lightning."""

import sys
from pathlib import Path

import pandas
import pytorch_lightning as pl
import torch
from rectools import Columns
from rectools.dataset import Dataset
from rectools.models import SASRecModel
from weights import flatten, write_weights


class FirstWeights(pl.Callback):
    def on_train_start(self, *_: object) -> None:
        torch.manual_seed(5)  # RecTools draws the weights next, and a job has its own seed there

    def on_train_epoch_start(self, trainer: pl.Trainer, module: pl.LightningModule) -> None:
        if not trainer.current_epoch:
            self.first = flatten(module)


def make_trainer() -> pl.Trainer:
    return pl.Trainer(accelerator="cpu", devices=2, max_epochs=4, callbacks=[FirstWeights()])


def main(out: Path, variant: str) -> None:
    pl.seed_everything(4, workers=True)
    visits = enumerate(torch.randint(30, (45, 7)).tolist())
    rows = [
        (user, item, 1.0, pandas.Timestamp(2024, 1, 1 + day))
        for user, items in visits
        for day, item in enumerate(items)
    ]
    log = Dataset.construct(pandas.DataFrame(rows, columns=Columns.Interactions))
    model = SASRecModel(
        n_blocks=1,
        n_factors=16,
        session_max_len=6,
        dropout_rate=0.0,
        loss=variant,
        batch_size=8,
        dataloader_num_workers=2,
        get_trainer_func=make_trainer,
    )
    trainer = model.fit(log).fit_trainer
    assert len(model.recommend([0, 1], log, k=3, filter_viewed=True)) == 6
    write_weights(out, trainer.callbacks[0].first, trainer, model.lightning_model)


if __name__ == "__main__":
    main(Path(sys.argv[1]), sys.argv[2])
