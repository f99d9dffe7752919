"""Wherever hooks and training steps keep a value, a job agrees with fit or names the place."""

from __future__ import annotations

import re
import sys
from pathlib import Path

import pytest
from test_lightning import BASE, THIRDS, fit_program
from trainerjobs import Run, list_notes, read_refusal

pytestmark = pytest.mark.filterwarnings("ignore")

ONE_SHARD = {"shards": 1, "size": 8, "nproc": 1}
TWO_SHARDS = {"shards": 2, "size": 4, "nproc": 1}

HELPERS = """
import collections, copy, datetime, enum, io, random, numpy, tqdm, transformers
Pair, Phase = collections.namedtuple("Pair", "k rest"), enum.Enum("Phase", "EARLY LATE")
def count():
    count.k = getattr(count, "k", 0) + 1
    return count.k
class Plain:
    k = 1.0
    def __init__(self, k): self.k = k
class Slotted:
    __slots__ = ("k",)
    def __init__(self): self.k = 1.0
def make_closure():
    k = 1.0
    def scale(by=1.0):
        nonlocal k
        k *= by
        return k
    return scale
class Rotating(Sampler):
    def __init__(self, per_pass): self.k, self.per_pass, self.draws = 0, per_pass, random.Random(1)
    def __len__(self): return 22
    def __iter__(self):
        self.k += self.per_pass and self.draws.randrange(1, 9)
        return iter([(i + self.k) % 22 for i in range(22)])
"""


def write_module(first: str, step: str, hook: str, last: str = "") -> str:
    """The loss is multiplied by what step evaluates to, and hook follows each batch."""
    return f"""{BASE}
    def __init__(self):
        super().__init__()
        self.x = {first}
    def training_step(self, batch):
        return super().training_step(batch, 0) * ({step})
    def on_train_batch_end(self, *_):
        {hook}
{HELPERS}{last}"""


def write_drawing(generator: str, draw: str) -> tuple[str, str, str]:
    return f"[1.0, {generator}]; self.y = 1.0", "self.y", f"self.y = float({draw})"


KEPT = {
    "a class": ("0", "Plain.k", "Plain.k *= 0.8"),
    "another module": ("0", "settings.k", "settings.k *= 0.8", "import settings"),
    "a closure": ("make_closure()", "self.x()", "self.x(0.8)"),
    "a slot": ("Slotted()", "self.x.k", "self.x.k *= 0.8"),
    "an object in a dict": ("{'a': [Plain(1.0)]}", "self.x['a'][0].k", "self.x['a'][0].k *= 0.8"),
    "a new object": (
        "Plain(1.0); self.y = 1.0",
        "self.y",
        "self.x = Plain(self.x.k / 2); self.y = self.x.k",
    ),
    "a library's object": ("transformers.BertConfig(k=1.0)", "self.x.k", "self.x.k *= 0.8"),
    "a key": ("{1.0: 0}", "min(self.x)", "self.x = {min(self.x) * 0.8: 0}"),
    "an element": ("torch.ones(9000).byte()", "1 / self.x[5001]", "self.x[5001] += 1"),
    "a value of a long dict": ("dict.fromkeys(range(200), 1.0)", "self.x[99]", "self.x[99] *= 0.8"),
    "random": write_drawing("random.Random(0)", "self.x[1].random()"),
    "NumPy's generator": write_drawing("numpy.random.default_rng(0)", "self.x[1].random()"),
    "NumPy's old generator": write_drawing("numpy.random.RandomState(0)", "self.x[1].rand()"),
    "PyTorch's generator": write_drawing("torch.Generator()", "torch.rand(1, generator=self.x[1])"),
    "the clipping": (
        "0",
        "1",
        "self.trainer.gradient_clip_algorithm = 'value'",
        "arguments.update(gradient_clip_val=0.05)",
    ),
    "a sampler": (
        "0",
        "1",
        "self.trainer.train_dataloader.sampler.k = 3 * (self.global_step // 3)",
        "loading.update(sampler=Rotating(0))",
    ),
    "a step's array": (
        "numpy.zeros(3)",
        "numpy.add(self.x, 1, out=self.x) is self.x",
        "self.net[3].bias.data[0] += self.x[0] / 9",
    ),
    "a step's deque": (
        "collections.deque(maxlen=2)",
        "self.x.append(batch[0].mean()) or 1 + sum(self.x)",
        "pass",
    ),
    "a named tuple": ("Pair(1.0, 0)", "self.x.k", "self.x = Pair(self.x.k * 0.8, 0)"),
    "an enum": ("Phase.EARLY", "self.x.value", "self.x = Phase.LATE"),
    "a function": ("torch.ones", "self.x(()) + 1", "self.x = torch.zeros"),
    "a method": (
        "self.net[0].forward",
        "self.x(batch[0]).square().mean()",
        "self.x = self.net.forward",
    ),
    "a function's attribute": write_drawing("0", "1 / count()"),
    "a parameter's attribute": (
        "0",
        "1 / getattr(self.net[0].bias, 'k', 1)",
        "self.net[0].bias.k = getattr(self.net[0].bias, 'k', 1) + 1",
    ),
    "the optimizer's attribute": (
        "0; self.y = 1.0",
        "self.y",
        "o = self.trainer.optimizers[0]; o.k = getattr(o, 'k', 1) + 1; self.y = 1 / o.k",
    ),
    "parameters as keys": (
        "collections.Counter()",
        "1 / (1 + self.x[self.net[0].bias] + self.x[id(self.net[3].bias)])",
        "self.x.update([self.net[0].bias, id(self.net[3].bias)])",
    ),
    "a view": ("torch.ones(4); self.y = self.x[:2]", "self.y[1]", "self.x *= 0.8"),
    "a view of a weight": (
        "[self.net[0].weight.data[1]]",
        "1 + self.x[0][0]",
        "self.x[0].mul_(0.8)",
    ),
    "a state_dict": (
        "None",
        "1",
        "self.x = self.x or self.net.state_dict(); self.net[0].bias.data += self.x['3.bias'][0]",
    ),
    "an earlier gradient": (
        "torch.zeros(3)",
        "1",
        "self.net[3].bias.data += self.x; self.x = self.net[3].bias.grad",
    ),
    "a new metric": (
        "0",
        "self.right(self.net(batch[0]), batch[1]) >= 0",
        "self.net[3].bias.data[0] += self.right.compute()"
        "; self.right = torchmetrics.Accuracy('multiclass', num_classes=3)",
    ),
}


@pytest.fixture(autouse=True)
def offer_settings(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    pytest.importorskip("transformers").BertConfig()  # once for all copies
    (tmp_path / "settings.py").write_text("k = 1.0\n")
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.delitem(sys.modules, "settings", raising=False)


@pytest.mark.parametrize("place", KEPT)
def test_a_change_reaches_shards_and_checkpoints(place: str) -> None:
    source = write_module(*KEPT[place]) + "\nif 'settings' in globals(): settings.k = 1.0"
    assert fit_program(source, **ONE_SHARD)[0].notes == ""


def test_a_table_of_results_reaches_checkpoints() -> None:
    pytest.importorskip("pandas", reason="make test-versions runs it")
    hook = "self.x = pandas.concat([self.x, pandas.DataFrame({'k': [2], 'name': ['a']})])"
    hook += "; self.y = float(1 / self.x.k.sum())"
    source = write_module("pandas.DataFrame(); self.y = 1.0", "self.y", hook, "import pandas")
    assert fit_program(source, **ONE_SHARD)[0].notes == ""


def test_bars_and_dates_are_no_part_of_the_state() -> None:
    first = "tqdm.tqdm(file=io.StringIO(), mininterval=0); self.began = datetime.datetime.now()"
    hook = "self.x.update(); self.took = datetime.datetime.now() - self.began"
    renewing = "self.x = tqdm.tqdm(file=io.StringIO()); self.began = datetime.datetime.now()"
    opening = "self.files = getattr(self, 'files', None) or [io.StringIO()]"
    for source in (write_module(first, "1", f"{hook}; {more}") for more in (opening, renewing)):
        steady, restarted = Run(source, **ONE_SHARD), Run(source, restarts=(2, 4), **ONE_SHARD)
        assert (steady.digest, steady.notes) == (restarted.digest, "")


@pytest.mark.parametrize(
    ("value", "is_named"), [("str(os.getpid())", False), ("os.getpid()", True)]
)
def test_a_librarys_object_that_only_hooks_use_is_no_part_of_the_state(
    value: str, is_named: bool
) -> None:
    subclass = "import os\nclass Own(transformers.BertConfig): pass"
    source = write_module("Own(k=0)", "1", f"self.x.k = {value}", subclass)
    steady, restarted = Run(source, **ONE_SHARD), Run(source, restarts=(4,), **ONE_SHARD)
    assert steady.digest == restarted.digest
    assert ("model.x.k" in steady.notes) == is_named


def test_what_a_checkpoint_lacks_is_named_before_a_new_process_needs_it() -> None:
    source = write_module("[None]", "1", "self.x = [copy.deepcopy(self.net)]")
    assert "keeps model.x, which a checkpoint cannot store" in Run(source, **ONE_SHARD).notes


def test_a_sampler_that_counts_its_passes_gives_each_process_its_order() -> None:
    source = write_module("0", "1", "pass", "loading.update(sampler=Rotating(1))")
    fit_program(source, **ONE_SHARD)


@pytest.mark.parametrize("first", [1, 3])
def test_a_sampler_must_not_change_within_an_epoch(first: int) -> None:
    hook = f"self.trainer.train_dataloader.sampler.k += self.global_step >= {first}"
    source = write_module("0", "1", hook, "loading.update(sampler=Rotating(0))")
    assert "changes the sampler.k within an epoch" in read_refusal(source, **ONE_SHARD)


def test_a_parameter_without_an_optimizer_stays_as_it_is() -> None:
    source = "    def configure_optimizers(self): return optim.SGD(self.net[3].parameters(), 0.3)"
    assert "optimizer without net.0." in fit_program(BASE + source, **ONE_SHARD)[0].notes


def test_arguments_about_several_processes_mean_nothing_to_one() -> None:
    source = BASE + "arguments.update(sync_batchnorm=True, use_distributed_sampler=False)"
    fit_program(source + THIRDS, **TWO_SHARDS)
    text = read_refusal(source + "\nloading.update(batch_size=4)", shards=2, size=4, nproc=2)
    assert re.findall(r"objection (\w+):", text) == ["sync_batchnorm", "use_distributed_sampler"]


UNFOLLOWED = {
    "an element of a large tensor": ("torch.ones(99999)", "self.x[5001]", "self.x[5001] *= 0.8"),
    "an iterator": ("iter(range(99)); self.y = 1", "self.y", "self.y = next(self.x) / 9"),
    "an object in a long list": (
        "[Plain(1) for _ in range(99)]",
        "self.x[50].k",
        "self.x[50].k /= 2",
    ),
}


@pytest.mark.parametrize("place", UNFOLLOWED)
def test_another_change_is_named(place: str) -> None:
    assert "changes model.x in a way" in Run(write_module(*UNFOLLOWED[place]), **ONE_SHARD).notes


REFUSED = {
    "uses the loader.collate_fn": "self.trainer.train_dataloader.collate_fn = lambda b: 1 / 0",
    "the length of the training data": "data.indices = data.indices[1:]",
    "backward hooks of model.net.0": "self.net[0].bias.register_hook(torch.neg)",
    "the layers at model.net.1": "self.net[1].__class__ = nn.ReLU",
    "of model.right": "self.right = torchmetrics.Accuracy('multiclass', num_classes=4)",
    "the trainer's min_epochs": "self.trainer.fit_loop.min_epochs = 2",
}


@pytest.mark.parametrize("want", REFUSED)
def test_what_no_state_can_have_is_refused(want: str) -> None:
    source = write_module("0", "1", REFUSED[want], "data = Subset(data, list(range(22)))")
    assert want in read_refusal(source, **ONE_SHARD)


def test_a_validation_may_make_a_layer_in_a_job_without_a_state() -> None:
    hook = BASE + "    def on_validation_epoch_start(self): "
    plain = Run(BASE)
    metric = Run(hook + "self.right = torchmetrics.Accuracy('multiclass', num_classes=3)")
    layer = Run(hook + "self.net[1] = nn.Tanh()")
    assert (metric.digest, metric.notes) == (plain.digest, plain.notes)
    assert layer.digest == plain.digest
    assert "model.net.1" in layer.notes


def test_a_scheduler_that_a_training_step_turns_is_named() -> None:
    base = f"""{BASE}
    def schedule(self, sgd):
        self.decay = schedules.ExponentialLR(sgd, 0.5)
        return [sgd], [self.decay]"""
    source = f"""{base}
    def training_step(self, batch):
        self.decay.step()
        return super().training_step(batch, 0)"""
    run = Run(source)
    assert run.digest == Run(base).digest
    assert "steps a scheduler in a training step" in run.notes
    assert "steps a scheduler in a training step" in read_refusal(source, **ONE_SHARD)


def test_caches_and_passing_hooks_of_a_validation_need_no_state() -> None:
    source = """
    mask = None
    def fill(self, batch):
        if self.mask is None or len(self.mask) != len(batch[0]):
            self.mask = torch.ones(len(batch[0]), 1)
        return batch[0] * self.mask, batch[1]
    def training_step(self, batch):
        return super().training_step(self.fill(batch), 0)
    def validation_step(self, batch):
        super().validation_step(self.fill(batch), 0)
    def on_validation_start(self):
        self.handle = self.net.register_forward_hook(lambda *_: None)
    def on_validation_end(self):
        self.handle.remove()"""
    for size in 4, 5:  # the sanity check leaves the size of a shard in the cache, or another one
        rest = f"\ndef load(): return DataLoader(data, 8), DataLoader(data, {size})"
        assert Run(BASE + source + rest).digest == Run(BASE).digest
    assert "model.mask" not in list_notes(BASE + source)
    fit_program(BASE + source, **ONE_SHARD)


@pytest.mark.parametrize(
    ("first", "step", "is_named"),
    [
        ("False", "setattr(self, 'x', not self.x) or 1 + self.x", True),
        ("[]", "self.x.append(batch[0].mean()) or 1 + sum(self.x[-2:])", True),
        ("[]", "self.x.append(batch[0].mean()) or 1", False),
    ],
)
def test_what_one_accumulated_batch_hands_to_the_next_is_named(
    first: str, step: str, is_named: bool
) -> None:
    source = write_module(first, step, "pass") + THIRDS
    notes = list_notes(source, **TWO_SHARDS) + Run(source, **TWO_SHARDS).notes
    assert ("reads and changes model.x" in notes) == is_named


def test_a_hook_that_reads_what_a_step_writes_to_a_large_tensor_is_named() -> None:
    source = write_module("torch.zeros(99999)", "self.x[1].add_(1) > 0", "self.y = self.x[1] + 0")
    assert "which uses model.x" in list_notes(source, **ONE_SHARD)
