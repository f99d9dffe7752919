"""A LightningModule trains as with Lightning's Trainer, or is refused by name."""

from __future__ import annotations

import copy
from typing import Any

import pytest
from trainerjobs import Run, list_notes, read_refusal

lightning = pytest.importorskip("lightning")

pytestmark = pytest.mark.filterwarnings("ignore")

BASE = """
import lightning as L, torch, torchmetrics
from lightning.pytorch import callbacks
from torch import nn, optim
from torch.nn import functional as F
from torch.optim import lr_scheduler as schedules
from torch.utils.data import *

torch.manual_seed(0)
data = TensorDataset(torch.randn(22, 5), torch.randint(3, (22,)))
arguments, loading = dict(max_epochs=3), dict(batch_size=8)

class Base(L.LightningModule):
    def __init__(self):
        super().__init__()
        self.net = nn.Sequential(nn.Linear(5, 6), nn.Tanh(), nn.Dropout().eval(), nn.Linear(6, 3))
        self.right = torchmetrics.Accuracy("multiclass", num_classes=3)
    def training_step(self, batch, index):
        return F.cross_entropy(self.net(batch[0]), batch[1])
    def validation_step(self, batch, index, dataloader_idx=0):
        self.log("val_loss", F.cross_entropy(self.net(batch[0]), batch[1]))
    def configure_optimizers(self):
        return self.schedule(optim.SGD(self.parameters(), lr=0.3, momentum=0.9))
    def schedule(self, sgd):
        return sgd

def load():
    return DataLoader(data, **loading), DataLoader(data, batch_size=5)

def trainer(config):
    return Module(), *load(), arguments

class Module(Base):
    pass
"""

PLATEAU = """
    def schedule(self, sgd):
        plateau = schedules.ReduceLROnPlateau(sgd, "max", patience=0)
        return {"optimizer": sgd, "lr_scheduler": plateau, "monitor": "val_loss"}
"""

STOP = "arguments['callbacks'] = callbacks.EarlyStopping('val_loss', patience=4)"

# What follows the base: methods of Module, and then other lines.
HONOURED = {
    "nothing": "",
    "step, epoch and index": """
    def training_step(self, batch, index):
        share = self.global_step / self.trainer.estimated_stepping_batches + self.current_epoch
        return {"loss": super().training_step(batch, index) * (share + index) / 3}""",
    "no index": """
    def training_step(self, batch):
        return super().training_step(batch, 0)""",
    "schedules by epoch and by step": """
    def schedule(self, sgd):
        often = {"scheduler": schedules.ExponentialLR(sgd, 0.9), "interval": "step", "frequency": 2}
        return [sgd], [schedules.StepLR(sgd, 1, 0.5), often]""",
    "a schedule that reads the step": """
    def schedule(self, sgd):
        read = lambda _: 1 / (1 + self.global_step + self.current_epoch)
        return [sgd], [{"scheduler": schedules.LambdaLR(sgd, read), "interval": "step"}]""",
    "own steps of a scheduler": """
    def schedule(self, sgd):
        return [sgd], [schedules.ExponentialLR(sgd, 0.7)]
    def lr_scheduler_step(self, scheduler, metric):
        scheduler.step(), scheduler.step()""",
    "a plateau": PLATEAU,
    "clipping by norm": "arguments.update(gradient_clip_val=0.1)",
    "clipping by value": "arguments.update(gradient_clip_val=0.02, gradient_clip_algorithm='value')",
    "accumulation": """
data = Subset(data, range(16))
arguments.update(accumulate_grad_batches=4); loading.update(batch_size=2)""",
    "a data module, and hooks of the start": """
    def setup(self, stage):
        self.net.append(nn.Linear(3, self.trainer.datamodule.classes))
    def on_train_start(self):
        self.net[0].bias.data.fill_(self.trainer.max_epochs / 10)
class Data(L.LightningDataModule):
    def setup(self, stage):
        self.classes = 4
    def train_dataloader(self):
        return load()[0]
    def val_dataloader(self):
        return [load()[1], DataLoader(Subset(data, range(7)), batch_size=2)]
    def on_after_batch_transfer(self, batch, dataloader_idx):
        return batch[0] * (2 if self.trainer.training else 3), batch[1]
def trainer(config):
    return Module(), Data(), arguments""",
    "metrics and hooks of a validation": """
    def on_validation_epoch_start(self):
        self.seen = []
    def validation_step(self, batch, index):
        self.seen.append(self.right(self.net(batch[0]), batch[1]))
        self.log_dict({"right": self.right, "epoch": float(self.current_epoch)})
        self.log("rows", float(len(batch[0])), reduce_fx="sum")
        self.log("most", batch[0].max(), reduce_fx=torch.max)
        self.log("weighted", batch[0].mean(), batch_size=index + 1)
    def on_validation_epoch_end(self):
        self.log("batches", float(len(self.seen)))
        del self.seen
arguments.update(limit_val_batches=4)""",
}


@pytest.mark.parametrize("name", HONOURED)
def test_training_is_lightnings(name: str) -> None:
    source = BASE + HONOURED[name]
    program: dict[str, Any] = {}
    exec(source, program)
    module, *data, arguments = program["trainer"]({})
    first = copy.deepcopy(module.state_dict())
    quiet = dict.fromkeys(("logger", "enable_checkpointing", "enable_progress_bar"), False)
    own = lightning.Trainer(**arguments, **quiet, accelerator="cpu", num_sanity_val_steps=0)
    own.fit(module, *data)
    run = Run(source, validate=-1)
    run.compare({**module.state_dict(), **first}, module.state_dict())
    want = {name: float(value) for name, value in own.callback_metrics.items()}
    assert run.read_numbers() == pytest.approx(want, abs=1e-5)
    assert list_notes(source, validate=-1) == ""


def test_logged_values_are_sums() -> None:
    run = Run(
        BASE
        + """
    def training_step(self, batch, index):
        self.right(batch[1], batch[1])
        self.log_dict({"train/two": 2, "count": 3, "right": self.right})
        return super().training_step(batch, index)"""
    )
    assert run.sums == {"two": 8, "logged_count": 12, "right": 4}


def test_bfloat16() -> None:
    source = """
    def training_step(self, batch, index):
        self.log("bytes", self.net(batch[0]).element_size())
        return super().training_step(batch, index)
arguments.update(precision="bf16-mixed")"""
    assert Run(BASE + source).sums == {"bytes": 8}


# The name that a job can waive, the program, and a part of the reason.
WAIVABLE = [
    ("on_train_epoch_end", "    def on_train_epoch_end(self): 1 / 0", "a method of Module"),
    ("optimizer_step", "    def optimizer_step(self, *_): 1 / 0", "a method of Module"),
    ("backward", "Base.backward = lambda *_: 1 / 0", "a method of Module"),
    (
        "Own",
        "class Own(callbacks.EarlyStopping): pass\narguments['callbacks'] = [Own('x')]",
        "call",
    ),
    ("Timer", "    def configure_callbacks(self): return callbacks.Timer()", "a callback"),
    ("ModelCheckpoint", "arguments['callbacks'] = callbacks.ModelCheckpoint(monitor='x')", "best"),
    ("EarlyStopping", STOP, "every: epoch, and what.stop: {min: val_loss, patience: 4}"),
    ("ReduceLROnPlateau", PLATEAU, "want what.validate.every: epoch"),
    ("strategy", "arguments.update(strategy='deepspeed')", "deepspeed"),
    ("precision", "arguments.update(precision='16-mixed')", "bf16-mixed"),
    ("limit_train_batches", "arguments.update(limit_train_batches=1)", "does not follow"),
    ("max_epoch", "arguments.update(max_epoch=3)", "no argument"),
    ("max_epochs", "arguments.update(max_epochs=4)", "want what.epochs: 4"),
    ("max_steps", "arguments.update(max_steps=7)", "want what.steps: 7"),
    ("batch_size", "arguments.update(devices=2)", "16 examples a step, and the job has 8"),
    ("shuffle", "loading.update(shuffle=True)", "want what.program.shuffle: all"),
    ("drop_last", "loading.update(drop_last=True)", "want what.program.drop_last: true"),
    ("sampler", "loading.update(sampler=WeightedRandomSampler([1] * 22, 22))", "Weighted"),
    ("batch_sampler", "loading = dict(batch_sampler=[[0, 1]])", "a list"),
]


@pytest.mark.parametrize(("name", "rest", "reason"), WAIVABLE, ids=[row[0] for row in WAIVABLE])
def test_refused_unless_waived(name: str, rest: str, reason: str) -> None:
    text = read_refusal(BASE + rest)
    assert f"{name} (" in text
    assert reason in text
    assert text.endswith(f"what.program.waive: [{name}]")
    Run(BASE + rest, waive=[name])


@pytest.mark.parametrize(
    "hook",
    [
        "def on_validation_epoch_end(self): self.scale *= 0.5",
        "def on_validation_start(self): self.scale = 1 + (self.current_epoch > 1)",
        "def validation_step(self, batch): self.net[0].weight.mul_(0.9)",
    ],
)
def test_validation_that_steers_the_training_is_refused(hook: str) -> None:
    source = f"""{BASE}
    scale = 1.0
    def training_step(self, batch):
        return self.scale * super().training_step(batch, 0)
    {hook}"""
    assert read_refusal(source).endswith("what.program.waive: [validation]")
    assert list_notes(source, waive=["validation"]) == ""


def test_validation_may_remember_what_no_step_reads() -> None:
    assert list_notes(BASE + "    def on_validation_epoch_end(self): self.best = 1") == ""


def test_early_stopping_that_the_job_has() -> None:
    stop = {"min": "val_loss", "patience": 4}
    assert list_notes(BASE + STOP, validate=3, stop=stop) == ""
    assert "every: epoch" in read_refusal(BASE + STOP, validate=2, stop=stop)


IMPOSSIBLE = {
    "manual optimization": "    automatic_optimization = False",
    "with manual optimization": "    def setup(self, stage): self.automatic_optimization = False",
    "takes dataloader_iter": "    def training_step(self, dataloader_iter): pass",
    "NoneType as its loss": "    def training_step(self, batch): pass",
    "self.trainer.callback_metrics": "    def training_step(self, b): self.trainer.callback_metrics",
    "2 optimizers": "    def schedule(self, sgd): return [sgd, sgd]",
    "needs a closure": "    def schedule(self, sgd): return optim.LBFGS(self.parameters())",
    "IterableDataset": "data = ChainDataset([])",
    "want one DataLoader": "def trainer(config): return Module()",
    "want them as a dict": "def trainer(config): return L.Trainer(logger=False), Module()",
    "returned a Linear": "def trainer(config): return nn.Linear(1, 1)",
}


@pytest.mark.parametrize("want", IMPOSSIBLE)
def test_impossible(want: str) -> None:
    assert want in read_refusal(BASE + IMPOSSIBLE[want])


@pytest.mark.parametrize("options", ["reduction='sum'", "weight=torch.tensor([1., 5., 25.])"])
def test_loss_that_is_no_plain_mean_gets_a_note(options: str) -> None:
    step = f"""
    def training_step(self, batch):
        return F.cross_entropy(self.net(batch[0]), batch[1], {options})
data.tensors[1][:4] = torch.tensor([0, 0, 1, 2])"""
    assert "a job averages its shards" in list_notes(BASE + step)


def test_wrapped_module_gets_a_note() -> None:
    functions = """
def dataset(config): return data
def model(config): return Module()
def loss(model, batch): return model.training_step(batch, 0) * len(batch[0])
def optimizer(model, config): return model.configure_optimizers()"""
    assert "global_step and current_epoch stay 0" in list_notes(BASE + functions)
