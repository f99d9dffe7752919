"""Is started with -m. It tries an optimizer before fit, and exports from a ModelCheckpoint."""

import dataclasses
import pathlib
import sys
from typing import Any, ClassVar

import lightning
import torch

from .net import Net


@dataclasses.dataclass
class Settings:
    epochs: int = 1


class Exporter(lightning.pytorch.callbacks.ModelCheckpoint):
    batches: ClassVar[list[torch.Tensor]] = []

    def on_train_batch_start(self, trainer: object, module: Net, batch: Any, index: int) -> None:
        self.batches.append(batch)

    def on_train_batch_end(self, trainer: lightning.Trainer, module: Net, *others: Any) -> None:
        self.verb = "exported"
        super().on_train_batch_end(trainer, module, *others)

    def on_train_start(self, trainer: lightning.Trainer, module: Net) -> None:
        module.weight.data.fill_(100)  # the job has not called the hook, so no file may show this

    def on_train_epoch_end(self, trainer: lightning.Trainer, module: Net) -> None:
        self.module = module
        super().on_train_epoch_end(trainer, module)
        (out / "result").write_text(f"{self.text} to {pathlib.Path(self.best_model_path).name}")

    def _save_checkpoint(self, *arguments: Any) -> None:
        if (out / "break").exists():
            raise ValueError("this checkpoint cannot be written")
        for batch in self.batches:
            print("an example has the shape", batch.shape)
        super()._save_checkpoint(*arguments)
        self.text = f"{self.verb} {self.module.weight.item()}"


class Tracer(Exporter):
    def _save_checkpoint(self, *arguments: Any) -> None:
        print("an example has the shape", self.batches[0].shape)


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
