"""Each argument of DataLoader and of Lightning's Trainer, with a usual value."""

import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import lightning.pytorch as pl
import torch
from lightning.pytorch.plugins.environments import LightningEnvironment
from torch.utils import data
from weights import flatten, write_weights


class Points(data.Dataset):
    def __init__(self, *shape: int) -> None:
        self.x, self.scale = torch.randn(*shape, 4, generator=torch.Generator().manual_seed(1)), 1

    def __len__(self) -> int:
        return len(self.x)

    def __getitem__(self, index: int) -> torch.Tensor:
        return self.x[index] * self.scale


class Sorted(data.BatchSampler):
    def __iter__(self) -> Iterator[list[int]]:
        return iter(data.BatchSampler(sorted(self.sampler), self.batch_size, self.drop_last))


class Module(pl.LightningModule):
    def __init__(self) -> None:
        super().__init__()
        self.layer = torch.nn.Linear(4, 4)

    def training_step(self, x: torch.Tensor) -> torch.Tensor:
        """The loss depends on which examples share a batch."""
        return torch.nn.functional.cross_entropy(self.layer(x) @ x.T, torch.arange(len(x)))

    def validation_step(self, x: torch.Tensor) -> None:
        self.log("size", self.layer(x).square().mean(), sync_dist=True)

    def configure_optimizers(self) -> torch.optim.Optimizer:
        return torch.optim.SGD(self.parameters(), lr=0.1, momentum=0.5)


def scale_points(_: int) -> None:
    data.get_worker_info().dataset.scale = 2


def list_variants(out: Path) -> dict[str, tuple[dict[str, Any], dict[str, Any]]]:
    """Returns the arguments of the loader and of the Trainer."""
    # fmt: off
    return {
        "workers": (
            dict(batch_size=3, shuffle=True, num_workers=2, pin_memory=True, drop_last=True,
                 timeout=300, worker_init_fn=scale_points, multiprocessing_context="fork",
                 generator=torch.Generator().manual_seed(2), prefetch_factor=4,
                 persistent_workers=True, collate_fn=lambda rows: torch.stack(rows) + 0.5),
            dict(accelerator="cpu", strategy="ddp_find_unused_parameters_true", devices=2,
                 num_nodes=1, logger=pl.loggers.CSVLogger(out), max_epochs=5, min_epochs=3,
                 callbacks=[pl.callbacks.EarlyStopping("size", min_delta=99, patience=1)],
                 limit_val_batches=2, limit_test_batches=1, limit_predict_batches=1,
                 num_sanity_val_steps=1, log_every_n_steps=1, accumulate_grad_batches=2,
                 gradient_clip_val=0.5, deterministic=True, inference_mode=False, profiler="simple",
                 detect_anomaly=True, default_root_dir=out, enable_autolog_hparams=False),
        ),
        "sampler": (
            dict(batch_size=2, sampler=range(25, 2, -1), num_workers=1, in_order=False),
            dict(max_steps=7, min_steps=2, limit_train_batches=4, val_check_interval=2,
                 check_val_every_n_epoch=2, enable_checkpointing=False, enable_progress_bar=False,
                 enable_model_summary=False, gradient_clip_val=0.1, gradient_clip_algorithm="value",
                 benchmark=True, plugins=[LightningEnvironment()], precision="bf16-mixed"),
        ),
        "batch_sampler": (dict(batch_sampler=Sorted(range(27), 4, False)), dict(barebones=True)),
        "unbatched": (dict(dataset=Points(9, 3), batch_size=None), dict(fast_dev_run=3)),
        "overfit": (dict(batch_size=3), dict(overfit_batches=2)),
        "refused": (
            dict(batch_size=3),
            dict(max_time="00:01:00:00", sync_batchnorm=True, use_distributed_sampler=False,
                 reload_dataloaders_every_n_epochs=1),
        ),
    }
    # fmt: on


def main(out: Path, variant: str) -> None:
    pl.seed_everything(3, workers=True)
    (loading, arguments), module = list_variants(out)[variant], Module()
    trainer = pl.Trainer(**dict(accelerator="cpu", devices=2, max_epochs=2) | arguments)
    first, loader = flatten(module), data.DataLoader(**dict(dataset=Points(27)) | loading)
    trainer.fit(module, loader, data.DataLoader(Points(8), 2, num_workers=loader.num_workers))
    write_weights(out, first, trainer, module)


if __name__ == "__main__":
    main(Path(sys.argv[1]), sys.argv[2])
