"""A LightningModule and its loaders, unchanged. The function trainer takes the place of fit."""

import lightning
import torch
from sklearn.datasets import load_digits
from torch import nn
from torch.utils.data import DataLoader, TensorDataset, random_split
from torchmetrics.classification import MulticlassAccuracy


class Digits(lightning.LightningModule):
    def __init__(self, width):
        super().__init__()
        self.net = nn.Sequential(nn.Linear(64, width), nn.ReLU(), nn.Linear(width, 10))
        self.accuracy = MulticlassAccuracy(10, average="micro")

    def training_step(self, batch, batch_idx):
        x, y = batch
        scores = self.net(x)
        self.log("accuracy", (scores.argmax(1) == y).float().mean())
        return nn.functional.cross_entropy(scores, y)

    def validation_step(self, batch, batch_idx):
        x, y = batch
        self.accuracy.update(self.net(x), y)
        self.log("val_accuracy", self.accuracy)

    def configure_optimizers(self):
        adamw = torch.optim.AdamW(self.parameters(), lr=0.005)
        return [adamw], [torch.optim.lr_scheduler.StepLR(adamw, step_size=5, gamma=0.5)]


def trainer(config):
    digits = load_digits()
    x = torch.tensor(digits.data / 16, dtype=torch.float32)
    train, val = random_split(TensorDataset(x, torch.tensor(digits.target)), [1500, 297])
    loaders = DataLoader(train, batch_size=64, shuffle=True), DataLoader(val, batch_size=64)
    return Digits(config["width"]), *loaders, dict(gradient_clip_val=1.0)
