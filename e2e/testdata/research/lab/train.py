"""Is started with -m. It tries an optimizer before fit, and exports from a ModelCheckpoint."""

import dataclasses
import pathlib
import sys
from typing import Any

import lightning
import torch

from .net import Net


@dataclasses.dataclass
class Settings:
    epochs: int = 1


class Exporter(lightning.pytorch.callbacks.ModelCheckpoint):
    def on_train_batch_end(self, trainer: lightning.Trainer, module: Net, *others: Any) -> None:
        self.verb = "exported"
        super().on_train_batch_end(trainer, module, *others)

    def on_train_start(self, trainer: lightning.Trainer, module: Net) -> None:
        module.weight.data.fill_(100)  # the job has not called the hook, so no file may show this

    def on_train_epoch_end(self, trainer: lightning.Trainer, module: Net) -> None:
        self.module = module
        super().on_train_epoch_end(trainer, module)
        (out / "result").write_text(f"{self.text} to {pathlib.Path(self.best_model_path).name}")

    def on_train_end(self, trainer: lightning.Trainer, module: Net) -> None:
        print((out / "log of the first step").read_text())  # a missing file is only a warning

    def _save_checkpoint(self, *arguments: Any) -> None:
        if (out / "break").exists():
            raise ValueError("this checkpoint cannot be written")
        super()._save_checkpoint(*arguments)
        self.text = f"{self.verb} {self.module.weight.item()}"


class Averager(lightning.pytorch.callbacks.ModelCheckpoint):
    """Can save after all of its hooks or after none, but not after the first one alone."""

    losses: list[float] | None = None

    def on_train_epoch_start(self, trainer: lightning.Trainer, module: Net) -> None:
        self.losses = []

    def on_train_batch_end(self, trainer: object, module: Net, outputs: Any, *_: Any) -> None:
        self.losses.append(float(outputs["loss"]))

    def _save_checkpoint(self, *arguments: Any) -> None:
        if self.losses is not None:
            print("the mean loss is", sum(self.losses) / len(self.losses))
        super()._save_checkpoint(*arguments)


class Tracer(lightning.pytorch.callbacks.ModelCheckpoint):
    def on_train_batch_start(self, trainer: object, module: Net, batch: Any, index: int) -> None:
        self.batch = batch

    def _save_checkpoint(self, *arguments: Any) -> None:
        print("an example has the shape", self.batch.shape)


assert __name__ == "__main__"
assert dataclasses.fields(Settings)[0].type is int
out = pathlib.Path(sys.argv[1])
lightning.seed_everything(1)
torch.optim.SGD([torch.rand(1)]).step()
savers = [Exporter(out, "saved"), Averager(out / "averaged")]
if (out / "break").exists():
    savers.append(Tracer(out / "traced"))
trainer = lightning.Trainer(
    accelerator="cpu", max_epochs=Settings().epochs, logger=False, callbacks=savers
)
trainer.fit(Net(), torch.utils.data.DataLoader(torch.ones(8), 2))
print("the script has reached its end")
sys.exit(0)
