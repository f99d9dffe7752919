"""A script of Lightning that trains within torch.autocast, and reports the type of its outputs."""

import sys
from pathlib import Path
from typing import Any

import lightning
import torch
from torch.utils.data import DataLoader, TensorDataset


class Line(lightning.LightningModule):
    def __init__(self) -> None:
        super().__init__()
        self.line, self.kind = torch.nn.Linear(1, 1), ""

    def training_step(self, batch: list[torch.Tensor]) -> Any:
        output = self.line(batch[0])
        self.kind = str(output.dtype)
        return output.float().square().mean()

    def configure_optimizers(self) -> Any:
        return torch.optim.SGD(self.parameters(), lr=0.1)


out, model = Path(sys.argv[1]), Line()
settings: Any = {"precision": sys.argv[2], "accelerator": "cpu", "logger": False}
trainer = lightning.Trainer(max_epochs=1, default_root_dir=out, **settings)
with torch.autocast("cpu"):
    trainer.fit(model, DataLoader(TensorDataset(torch.ones(4, 1)), 2))
(out / "result").write_text(model.kind)
