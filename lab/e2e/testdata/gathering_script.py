"""A script for either library with one weight that follows all processes, and one that does not."""

import sys

import lightning
import torch
import transformers
from torch import distributed


class Top(lightning.LightningModule):
    def __init__(self) -> None:
        super().__init__()
        self.own, self.gathered = (torch.nn.Parameter(torch.zeros(1)) for _ in range(2))

    def forward(self, x: torch.Tensor) -> dict[str, torch.Tensor]:
        top = x.max()
        if distributed.is_initialized():
            distributed.all_reduce(top, distributed.ReduceOp.MAX)
        return {"loss": ((self.own - x.max()).square() + (self.gathered - top).square()).sum()}

    def training_step(self, batch: dict[str, torch.Tensor]) -> dict[str, torch.Tensor]:
        return self(**batch)

    def configure_optimizers(self) -> torch.optim.Optimizer:
        return torch.optim.SGD(self.parameters(), lr=0.1)


rows = [{"x": x} for x in torch.arange(12.0)]
if sys.argv[1] == "lightning":
    trainer = lightning.Trainer(accelerator="cpu", max_epochs=3, barebones=True)
    trainer.fit(Top(), torch.utils.data.DataLoader(rows, 2))
else:
    plain = {"optim": "sgd", "learning_rate": 0.1, "max_grad_norm": 0, "use_cpu": True}
    arguments = transformers.TrainingArguments(".", per_device_train_batch_size=2, **plain)
    transformers.Trainer(Top(), arguments, train_dataset=rows).train()
