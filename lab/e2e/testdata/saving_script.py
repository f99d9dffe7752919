"""Keeps several checkpoints, and writes files in its hooks. Arguments: a library and a folder."""

from __future__ import annotations

import pathlib
import sys
from typing import Any

import torch

library, out = sys.argv[1], pathlib.Path(sys.argv[2])
EXAMPLES = torch.ones(8, 1)


def write_files(folder: str, epoch: int, level: torch.Tensor) -> None:
    path = pathlib.Path(folder)
    (path / "samples").mkdir(parents=True, exist_ok=True)
    (path / "samples" / f"{epoch}.txt").write_text(f"{level.item():.4f}")
    append_line(folder, f"epoch {epoch}")


def append_line(folder: str, line: str) -> None:
    with open(f"{folder}/history.txt", "a") as file:
        print(line, file=file)


def fit_lightning() -> None:
    import lightning
    from lightning.pytorch.callbacks import ModelCheckpoint
    from lightning.pytorch.loggers import CSVLogger

    class Writer:
        def add_image(self, name: str, image: Any, *, step: int) -> None:
            with open(out / "tracked.txt", "a") as file:
                print(name, type(image).__name__, f"{image.item():.4f}", step, file=file)

    class Logger(CSVLogger):
        @property
        def experiment(self) -> Any:
            vars(super().experiment)["add_image"] = Writer().add_image
            return super().experiment

        def log_image(self, name: str, images: list[Any]) -> None:
            Writer().add_image(name, images[0], step=-1)

    class Net(lightning.LightningModule):
        def __init__(self) -> None:
            super().__init__()
            self.level = torch.nn.Parameter(torch.zeros(()))

        def training_step(self, x: torch.Tensor) -> torch.Tensor:
            return (self.level - x).square().mean()

        def validation_step(self, _: torch.Tensor) -> None:
            self.log_dict({"early": (self.level - 0.3).abs(), "late": (self.level - 0.6).abs()})

        def on_train_epoch_end(self) -> None:
            write_files(str(self.trainer.log_dir), self.current_epoch, self.level)
            append_line(self.trainer.default_root_dir, "beside the logs")
            logger: Any = self.logger
            logger.experiment.add_image("epoch", self.level.detach(), step=self.global_step)
            logger.log_image("list", [self.level.detach().numpy()])
            pathlib.Path(logger.log_dir, "made", f"{logger.name}.txt").write_text("before fit")

        def on_train_start(self) -> None:
            self.writer = self.logger.experiment  # type: ignore[union-attr]
            self.writer.add_image("start", self.level.detach(), step=0)

        def on_train_end(self) -> None:
            append_line(str(self.trainer.log_dir), "end")
            self.writer.add_image("end", self.level.detach(), step=self.global_step)

        def configure_optimizers(self) -> torch.optim.Optimizer:
            return torch.optim.SGD(self.parameters(), lr=0.05)

    savers: list[Any] = [
        ModelCheckpoint(out / "early", monitor="early"),
        ModelCheckpoint(out / "late", monitor="late", save_top_k=2),
        ModelCheckpoint(out / "all", save_top_k=-1, every_n_epochs=2),
    ]
    loader = torch.utils.data.DataLoader[Any](list(EXAMPLES), 4)  # type: ignore[arg-type]
    logger = Logger(out, "named", version=0)
    pathlib.Path(logger.log_dir, "made").mkdir(parents=True, exist_ok=True)
    trainer = lightning.Trainer(
        accelerator="cpu",
        max_epochs=6,
        callbacks=savers,
        default_root_dir=out,
        logger=logger,
    )
    trainer.fit(Net(), loader, loader)


def train_transformers() -> None:
    import transformers

    class Net(torch.nn.Module):
        def __init__(self) -> None:
            super().__init__()
            self.level = torch.nn.Parameter(torch.zeros(()))

        def forward(self, labels: torch.Tensor) -> dict[str, torch.Tensor]:
            return {"loss": (self.level - labels).square().mean()}

    class Samples(transformers.TrainerCallback):
        def on_epoch_end(self, args: Any, state: Any, control: Any, **_: Any) -> None:
            write_files(args.output_dir, round(state.epoch), net.level)

    net = Net()
    settings: dict[str, Any] = {"save_steps": 3, "save_total_limit": 3, "num_train_epochs": 7}
    settings |= {"per_device_train_batch_size": 4, "learning_rate": 0.05, "optim": "sgd"}
    arguments = transformers.TrainingArguments(str(out), use_cpu=True, report_to="none", **settings)
    rows: Any = [{"labels": x} for x in EXAMPLES]
    transformers.Trainer(net, arguments, train_dataset=rows, callbacks=[Samples()]).train()


def describe_checkpoints() -> None:
    """Writes the weight of each checkpoint beside it."""
    from safetensors.torch import load_file

    for path in [*out.glob("*/*.ckpt"), *out.glob("*/model.safetensors")]:
        is_lightning = path.suffix == ".ckpt"
        state = (
            torch.load(path, weights_only=False)["state_dict"] if is_lightning else load_file(path)
        )
        path.with_suffix(".txt").write_text(f"{state['level'].item():.4f}")


if library == "lightning":
    fit_lightning()
else:
    train_transformers()
describe_checkpoints()
