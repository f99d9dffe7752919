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


@dataclasses.dataclass
class History:
    batches: list[torch.Tensor] = dataclasses.field(default_factory=list)


class Exporter(lightning.pytorch.callbacks.ModelCheckpoint):
    batch: torch.Tensor | None = None
    has_loss = False

    def __init__(self, *arguments: Any) -> None:
        super().__init__(*arguments)
        self.history = History()

    def on_train_batch_start(self, trainer: object, module: Net, batch: Any, index: int) -> None:
        self.batch = batch
        self.history.batches.append(batch)

    def on_train_batch_end(self, trainer: object, module: Net, outputs: Any, *_: Any) -> None:
        self.has_loss = True
        self.loss = outputs["loss"]

    def on_train_start(self, trainer: lightning.Trainer, module: Net) -> None:
        module.weight.data.fill_(100)  # the job has not called the hook, so no file may show this

    def on_train_epoch_end(self, trainer: lightning.Trainer, module: Net) -> None:
        self.module = module
        super().on_train_epoch_end(trainer, module)
        (out / "result").write_text(f"{self.text} to {pathlib.Path(self.best_model_path).name}")

    def _save_checkpoint(self, *arguments: Any) -> None:
        if (out / "break").exists():
            raise ValueError("this checkpoint cannot be written")
        if self.batch is not None:
            print("an example has the shape", self.batch.shape)
        for batch in self.history.batches:
            print("an example has the shape", batch.shape)
        if self.has_loss:
            print("the loss is", self.loss)
        super()._save_checkpoint(*arguments)
        self.text = f"exported {self.module.weight.item()}"


class Tracer(Exporter):
    def _save_checkpoint(self, *arguments: Any) -> None:
        print("an example has the shape", self.history.batches[0].shape)


assert __name__ == "__main__"
assert dataclasses.fields(Settings)[0].type is int
out = pathlib.Path(sys.argv[1])
lightning.seed_everything(1)
torch.optim.SGD([torch.rand(1)]).step()
savers = [Exporter(out, "saved")]
if (out / "break").exists():
    savers.append(Tracer(out / "traced"))
trainer = lightning.Trainer(
    accelerator="cpu", max_epochs=Settings().epochs, logger=False, callbacks=savers
)
trainer.fit(Net(), torch.utils.data.DataLoader(torch.ones(8), 2))
print("the script has reached its end")
sys.exit(0)
