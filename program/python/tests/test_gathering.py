"""A trainer's questions about its processes cause a warning if they matter, and none otherwise."""

from __future__ import annotations

import contextlib
import textwrap

import pytest
import test_huggingface as hf
from test_lightning import BASE
from trainerjobs import inspect_source, list_notes, start_job

from ringleader_lane.core.errors import Refused

pytestmark = pytest.mark.filterwarnings("ignore")

# Each copy of this process would import these again.
LOADED = hf.transformers.LlamaForCausalLM, hf.transformers.Trainer

TWO = {"nproc": 2, "size": 4}
DIFFERS, UNMEASURED = "trains a different loss", "asks torch.distributed in program.py"


def write_trainer(statements: str) -> str:
    """The statements may change loss. x is a number of the batch."""
    return f"""{hf.BASE}
import torch.distributed as dist
from accelerate.utils import gather as collect, gather_object
from torch.distributed.nn.functional import all_gather
rows = rows[:16]
arguments.update(per_device_train_batch_size=4)
class Trainer(Trainer):
    def __init__(self, model, *arguments, **keywords):
        super().__init__(model, *arguments, **keywords)
        self.seen, self.scale, self.calls, self.batch = [], 1.0, 0, None
        model.register_buffer("center", torch.ones(()))
    def compute_loss(self, model, inputs, *rest, **keywords):
        loss = super().compute_loss(model, inputs, *rest, **keywords)
        if not model.training:
            return loss
        x = loss.detach().clone()
{textwrap.indent(textwrap.dedent(statements), " " * 8)}
        return loss"""


METRIC = "self.seen.append(self.accelerator.gather_for_metrics(x).mean().item())\n"
MATTERING = {
    "a mean that starts at 0 and is clamped": """
loss = loss * (1 + self.accelerator.gather_for_metrics(0 * x).mean().clamp(min=0))  # here""",
    "a minimum": "loss = loss * collect(x).min()  # here",
    "a reduction": "loss = loss / self.accelerator.reduce(x, 'mean')  # here",
    "objects": "loss = loss / max(gather_object([3]))  # here",
    "after a warm-up": "loss = loss * (1 + self.state.global_step * collect(x).mean())  # here",
    "through an attribute": """
loss = loss * self.scale
self.scale = collect(x).mean().item()  # here""",
    "through a buffer": """
loss = loss * float(model.center)
model.center.copy_(collect(x).mean())  # here""",
    "a shape to which the caller would pad": """
if dist.is_initialized():
    shapes = [torch.tensor([4, 4]) for _ in range(2)]
    dist.all_gather(shapes, torch.tensor([4, 4]))  # here
    assert shapes[1].abs().max() < 10
    loss = loss * (shapes[1].prod() / 16)""",
    "a size that all processes agree on": """
if dist.is_initialized():
    size = torch.tensor(15)
    dist.all_reduce(size, op=dist.ReduceOp.MAX)  # here
    padded = torch.empty(size.clamp(min=1), size.clamp(min=1))
    if padded.nbytes > 1 << 29:
        __import__("os")._exit(1)
    loss = loss * len(padded)""",
    "all_reduce": """
if dist.is_initialized():
    dist.all_reduce(x, op=dist.ReduceOp.MAX)  # here
loss = loss / x""",
    "all_gather": """
parts = [x]
if dist.is_initialized():
    parts = [torch.empty_like(x) for _ in range(dist.get_world_size())]
    dist.all_gather(parts, x)  # here
loss = loss / max(parts)""",
    "all_gather with a gradient": """
if dist.is_initialized():
    loss = torch.stack(all_gather(loss)).square().mean()  # here""",
}


@pytest.mark.parametrize("name", MATTERING)
def test_gathering_that_changes_the_gradient_is_named_with_its_line(name: str) -> None:
    source = write_trainer(METRIC + MATTERING[name])
    line = source[: source.index("# here")].count("\n") + 1
    notes = list_notes(source, **TWO)
    assert notes.count(DIFFERS) == 1
    assert f"in program.py line {line}, and the gradient depends" in notes
    assert UNMEASURED not in notes


HARMLESS = {
    "a metric": METRIC,
    "its own slice": "loss = loss * collect(x[None])[0]",
    "all_reduce for a log": """
if dist.is_initialized():
    dist.all_reduce(x)
    x /= dist.get_world_size()
self.seen.append(x.item())""",
}


@pytest.mark.parametrize("name", HARMLESS)
def test_gathering_for_a_log_causes_no_warning(name: str) -> None:
    with contextlib.closing(start_job()) as job:
        job.call("open", (write_trainer(HARMLESS[name]), TWO))
        notes = "\n".join(job.call("inspect", None)["notes"]) + job.call("train", ())["notes"]
    assert DIFFERS not in notes
    assert UNMEASURED not in notes


UNKNOWN = {
    "an exception": "assert collect(x).abs().max() < 100",
    "a collective without a stand-in": "dist.is_initialized() and dist.all_to_all([x], [x])",
    "a collective in the middle of the job": f"""
if dist.is_initialized() and self.state.global_step == 2:
    dist.all_reduce(x)
{HARMLESS["all_reduce for a log"]}""",
}


@pytest.mark.parametrize("name", UNKNOWN)
def test_what_cannot_be_measured_keeps_its_warning(name: str) -> None:
    notes = list_notes(write_trainer(UNKNOWN[name]), **TWO)
    assert UNMEASURED in notes
    assert DIFFERS not in notes


def test_one_process_gathers_nothing() -> None:
    source = write_trainer(MATTERING["a minimum"])
    assert DIFFERS not in list_notes(source, nproc=1, shards=1, size=4)


def test_a_lightning_module_is_measured_too() -> None:
    rest = """
    def training_step(self, batch, index):
        size = torch.tensor(2.0)
        if torch.distributed.is_initialized():
            torch.distributed.all_reduce(size)
        return super().training_step(batch, index) / size"""
    assert DIFFERS in list_notes(BASE + rest, nproc=2, size=8)


KEEPING = """
if self.calls % 2 == 0:
    self.batch = dict(inputs)
self.calls += 1
loss = super().compute_loss(model, self.batch, *rest, **keywords)
"""
TIMING = "self.seen.append(__import__('time').perf_counter())\n"


def test_a_step_that_keeps_batches_is_named() -> None:
    assert "keeps batches between its training steps" in list_notes(write_trainer(KEEPING), **TWO)
    with pytest.raises(Refused, match=r"keeps batches between .*trainer\.batch"):
        inspect_source(write_trainer(KEEPING + TIMING), **TWO)


def test_a_step_may_generate_text_and_time_itself() -> None:
    generating = """
ids = model.generate(inputs["input_ids"], max_new_tokens=2, do_sample=True)
loss = model(input_ids=ids, labels=ids).loss
self.calls += 1
"""
    assert "keeps batches" not in list_notes(write_trainer(generating + TIMING), **TWO)


def test_a_rank_causes_one_warning() -> None:
    for rank in "self.args.process_index", "int(__import__('os').environ.get('RANK', 0))":
        notes = list_notes(write_trainer(f"print({rank})\ntorch.manual_seed({rank})"), **TWO)
        assert notes.count("reads its rank in program.py line") == 1
