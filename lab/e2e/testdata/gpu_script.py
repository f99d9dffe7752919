"""A script that treats its GPU as public ones do. Its assertions hold under fit on a GPU."""

import copy
import os
import sys
import tempfile
from pathlib import Path
from typing import Any

import lightning.pytorch as pl
import torch
import transformers
from lightning.pytorch.tuner import Tuner
from torch.cuda import get_device_properties
from torch.utils.data import DataLoader

print(torch.cuda.get_device_name())
with tempfile.TemporaryDirectory() as folder:
    sizes = transformers.GPT2Config(vocab_size=4, n_positions=4, n_embd=4, n_layer=1, n_head=1)
    transformers.GPT2Model(sizes).save_pretrained(folder)
    transformers.GPT2Model.from_pretrained(folder, device_map="cuda:0")


class Line(pl.LightningModule):
    def __init__(self) -> None:
        super().__init__()
        self.layer, self.lr = torch.nn.Linear(1, 1), 0.0
        self.square = torch.compile(lambda x: x * x, backend="eager")

    def training_step(self, x: torch.Tensor) -> torch.Tensor:
        return (self.layer(x) - 3).square().mean()

    def validation_step(self, x: torch.Tensor) -> None:
        self.log("size", self.square(self.layer(x)).mean())
        assert x.is_cuda  # as a kernel for GPUs does

    def configure_optimizers(self) -> torch.optim.Optimizer:
        return torch.optim.SGD(self.parameters(), lr=self.lr)


class Keep(pl.Callback):
    def on_train_start(self, _: Any, line: Line) -> None:
        self.twin, self.sum = copy.deepcopy(line.layer), torch.zeros_like(line.layer.bias)
        self.spare = line.layer.bias.detach().cpu().clone()

    def on_before_backward(self, _: Any, line: Line, __: Any) -> None:
        self.sum += torch.rand_like(self.sum)
        assert (self.twin.bias.is_cuda, self.sum.is_cuda, self.spare.is_cuda) == (True, True, False)
        assert get_device_properties(0) == torch.cuda.get_device_properties(0)
        self.gpu = os.environ["CUDA_VISIBLE_DEVICES"]


line, keep, loader = Line(), Keep(), DataLoader(torch.ones(4, 1), 2)
settings = {"accelerator": "gpu", "devices": [1], "max_epochs": 2, "default_root_dir": sys.argv[1]}
found = Tuner(pl.Trainer(**settings)).lr_find(
    line, DataLoader(torch.ones(25, 1)), max_lr=0.1, num_training=25
)
with torch.autocast("cpu"):
    pl.Trainer(**settings, callbacks=[keep]).fit(
        torch.compile(line, backend="eager"), loader, loader
    )
Path(sys.argv[1], "result").write_text(f"{keep.gpu} {line.lr == found.suggestion() > 0}")
