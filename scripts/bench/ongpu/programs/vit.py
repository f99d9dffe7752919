"""An ordinary Lightning script: ViT-S/16 in bfloat16, on batches of 128 random images.

python vit.py cuda|cpu full|small
"""

import sys

import stamps
import torch
from lightning import LightningModule, Trainer, seed_everything
from torch import Tensor, nn
from torch.utils.data import DataLoader, Dataset

DEVICE, SIZE = sys.argv[1:]
BATCH, SIDE, WIDTH, LAYERS = (128, 224, 384, 12) if SIZE == "full" else (2, 32, 64, 1)
PATCH, HEAD, CLASSES = 16, 64, 1000


class Images(Dataset):
    def __init__(self) -> None:
        self.images = torch.randint(256, (256, 3, SIDE, SIDE), dtype=torch.uint8)

    def __len__(self) -> int:
        return 1_000_000

    def __getitem__(self, index: int) -> tuple[Tensor, int]:
        return self.images[index % len(self.images)], index % CLASSES


class Classifier(LightningModule):
    def __init__(self) -> None:
        super().__init__()
        self.patches = nn.Conv2d(3, WIDTH, PATCH, PATCH)
        self.positions = nn.Parameter(0.02 * torch.randn((SIDE // PATCH) ** 2, WIDTH))
        sizes = (WIDTH, WIDTH // HEAD, 4 * WIDTH, 0.0, "gelu")
        layers = (
            nn.TransformerEncoderLayer(*sizes, batch_first=True, norm_first=True)
            for _ in range(LAYERS)
        )
        self.layers = nn.Sequential(*layers, nn.LayerNorm(WIDTH))
        self.head = nn.Linear(WIDTH, CLASSES)

    def training_step(self, batch: list[Tensor], _: int) -> Tensor:
        stamps.mark_call()
        images, labels = batch
        x = self.patches(images / 255).flatten(2).transpose(1, 2) + self.positions
        loss = nn.functional.cross_entropy(self.head(self.layers(x).mean(1)), labels)
        self.log("loss", loss)
        return loss

    def configure_optimizers(self) -> torch.optim.Optimizer:
        return torch.optim.AdamW(self.parameters(), 1e-4)


if __name__ == "__main__":
    seed_everything(0)
    loader = DataLoader(
        Images(),
        BATCH,
        shuffle=True,
        num_workers=4,
        multiprocessing_context="fork",
        pin_memory=True,
    )
    trainer = Trainer(
        accelerator=DEVICE,
        devices=1,
        max_epochs=1,
        precision="bf16-mixed",
        enable_progress_bar=False,
        enable_checkpointing=False,
        logger=False,
    )
    trainer.fit(Classifier(), loader)
