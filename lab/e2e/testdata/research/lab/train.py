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
    def on_train_epoch_end(self, trainer: lightning.Trainer, module: Net) -> None:
        self.module = module
        super().on_train_epoch_end(trainer, module)

    def _save_checkpoint(self, trainer: lightning.Trainer, path: str) -> None:
        if (out / "break").exists():
            raise ValueError("this checkpoint cannot be written")
        super()._save_checkpoint(trainer, path)
        name = pathlib.Path(path).name
        (out / "result").write_text(f"exported {self.module.weight.item()} to {name}")


class Averager(lightning.pytorch.callbacks.ModelCheckpoint):
    """Its average would be wrong if its hooks ran for some of the steps."""

    average: float | None = None

    def on_train_start(self, trainer: lightning.Trainer, module: Net) -> None:
        self.average = module.weight.item()

    def on_train_batch_end(self, trainer: lightning.Trainer, module: Net, *others: Any) -> None:
        self.average = (self.average + module.weight.item()) / 2

    def _save_checkpoint(self, trainer: lightning.Trainer, path: str) -> None:
        super()._save_checkpoint(trainer, path)
        if self.average is not None:
            pathlib.Path(path).with_suffix(".average").write_text(str(self.average))


class Copier(lightning.pytorch.callbacks.ModelCheckpoint):
    """Has a copy of Lightning's hook, so it would save twice if the run called that too."""

    def on_train_start(self, trainer: lightning.Trainer, module: Net) -> None:
        module.weight.data.fill_(100)  # the job has not called the hook, so no file may show this

    def on_train_epoch_end(self, trainer: lightning.Trainer, module: Net) -> None:
        self._save_topk_checkpoint(trainer, self._monitor_candidates(trainer))


class Reporter(lightning.pytorch.callbacks.ModelCheckpoint):
    """Writes a report only after a validation, and this script has none."""

    module: Net | None = None

    def on_validation_start(self, trainer: lightning.Trainer, module: Net) -> None:
        self.module = module

    def _save_checkpoint(self, trainer: lightning.Trainer, path: str) -> None:
        super()._save_checkpoint(trainer, path)
        if self.module is not None:
            pathlib.Path(path).with_suffix(".report").touch()


assert __name__ == "__main__"
assert dataclasses.fields(Settings)[0].type is int
out = pathlib.Path(sys.argv[1])
lightning.seed_everything(1)
torch.optim.SGD([torch.rand(1)]).step()
savers = [
    Exporter(out, "saved"),
    Averager(out / "others", "averaged"),
    Copier(out / "others", "copied", save_top_k=-1),
    Reporter(out / "others", "reported"),
]
trainer = lightning.Trainer(
    accelerator="cpu", max_epochs=Settings().epochs, logger=False, callbacks=savers
)
trainer.fit(Net(), torch.utils.data.DataLoader(torch.ones(8), 2))
sys.exit(0)
