"""A transformers.Trainer trains as its own train() does, or is refused by name."""

from __future__ import annotations

import contextlib
import copy
import gc
import re
from pathlib import Path
from typing import Any

import pytest
from trainerjobs import Run, list_notes, read_refusal, start_job

transformers = pytest.importorskip("transformers")
pytest.importorskip("accelerate")

pytestmark = pytest.mark.filterwarnings("ignore")

BASE = """
import torch, transformers as T

class Trainer(T.Trainer):
    def _get_train_sampler(self, *_):
        return torch.utils.data.SequentialSampler(self.train_dataset)

torch.manual_seed(0)
ids = torch.randint(1, 12, (22, 6))
# The texts have 1 to 5 tokens that count.
rows = [
    {"input_ids": x, "labels": x.masked_fill(torch.arange(6) > 1 + i % 5, -100), "unused": i}
    for i, x in enumerate(ids)
]
sizes = dict(vocab_size=12, hidden_size=8, num_hidden_layers=1, num_attention_heads=2, intermediate_size=8)
arguments = dict(
    use_cpu=True, optim="sgd", learning_rate=0.2, report_to="none",
    disable_tqdm=True, save_strategy="no", per_device_eval_batch_size=5,
)
parts = {}

def build():
    return T.LlamaForCausalLM(T.LlamaConfig(**sizes))

def trainer(config):
    settings = T.TrainingArguments("out", **arguments)
    return Trainer(build(), settings, train_dataset=rows, eval_dataset=rows[:7], **parts)
"""

CLASSIFIER = """
rows = [{"input_ids": x, "label": int(x[0]) % 2} for x in ids[:20]]
def build():
    dry = dict(hidden_dropout_prob=0, attention_probs_dropout_prob=0)
    return T.BertForSequenceClassification(T.BertConfig(**sizes, **dry))
"""

ACCUMULATE = "arguments.update(per_device_train_batch_size=4, gradient_accumulation_steps=2)"

PLATEAU = """
arguments.update(eval_strategy="epoch", lr_scheduler_type="reduce_lr_on_plateau")
arguments.update(lr_scheduler_kwargs=dict(mode="max", patience=0))"""

HONOURED = {
    "a mean over tokens": "",
    "AdamW, a warm-up and decay": """
arguments.update(optim="adamw_torch_fused", learning_rate=0.003, adam_epsilon=1e-4, warmup_steps=2)
arguments.update(weight_decay=0.5, lr_scheduler_type="cosine", max_grad_norm=0.2)""",
    "accumulated tokens": ACCUMULATE,
    "accumulated means": CLASSIFIER + ACCUMULATE,
    "smoothing and recomputed layers": ACCUMULATE
    + """
arguments.update(label_smoothing_factor=0.2, gradient_checkpointing=True)""",
    "a plateau": PLATEAU,
    "metrics": CLASSIFIER + "parts['compute_metrics'] = lambda p: {'mean': p.predictions.mean()}",
    "a subclass that reads the step": """
class Trainer(Trainer):
    def compute_loss(self, model, inputs, return_outputs=False, num_items_in_batch=None):
        loss, outputs = super().compute_loss(model, inputs, True, num_items_in_batch)
        loss = loss * self.state.global_step / self.state.max_steps
        return (loss, outputs) if return_outputs else loss""",
    "a loss that ignores the count": ACCUMULATE
    + """
class Trainer(Trainer):
    def compute_loss(self, model, inputs, return_outputs=False, num_items_in_batch=None):
        return super().compute_loss(model, inputs, return_outputs)""",
    "a loss that says so": ACCUMULATE
    + """
class Trainer(Trainer):
    loss_is_scaled_for_ga = False
    def compute_loss(self, model, inputs, return_outputs=False, num_items_in_batch=None):
        return super().compute_loss(model, inputs, return_outputs)""",
    "a short last batch": CLASSIFIER + "rows = rows[:18] + rows[:3]\n" + ACCUMULATE,
    "a frozen part in eval mode": CLASSIFIER
    + """
network = build(); build = lambda: network
network.bert.pooler.requires_grad_(False).eval()
network.bert.pooler.register_forward_hook(lambda layer, _, x: x * (1 + layer.training))""",
    "data that learns the epoch": """
class Rows(list):
    epoch = 0
    def set_epoch(self, epoch):
        self.epoch = epoch
    def __getitem__(self, at):
        return super().__getitem__(at if type(at) is slice else (at + 5 * self.epoch) % len(self))
rows = Rows(rows)""",
    "a subclass that gathers metrics, as TRL's do": ACCUMULATE
    + """
import collections
class Trainer(Trainer):
    def __init__(self, *arguments, **keywords):
        super().__init__(*arguments, **keywords)
        self.seen = collections.defaultdict(lambda: collections.defaultdict(list))
    def training_step(self, *arguments):
        return super().training_step(*arguments)
    def compute_loss(self, model, inputs, *rest, **keywords):
        self.seen[model.training]["first"].append(float(inputs["input_ids"][0, 0]))
        return super().compute_loss(model, inputs, *rest, **keywords)
    def log(self, logs, start_time=None):
        if "eval_loss" in logs:
            logs["eval_mean"] = sum(self.seen[True]["first"]) + 100 * len(self.seen[False].pop("first"))
        super().log(logs, start_time)""",
    "an evaluation that takes a function away and puts it back": """
arguments.update(eval_strategy="epoch")
parts["compute_metrics"] = lambda p: {"mean": p.predictions.mean()}
class Trainer(Trainer):
    def evaluate(self, *arguments, **keywords):
        compute, self.compute_metrics = self.compute_metrics, None
        numbers = super().evaluate(*arguments, **keywords)
        self.compute_metrics = compute
        return numbers
    def training_step(self, *arguments):
        return super().training_step(*arguments) if self.compute_metrics else None""",
    "early stopping with a threshold": """
arguments.update(eval_strategy="steps", eval_steps=2, metric_for_best_model="loss")
parts["callbacks"] = [T.EarlyStoppingCallback(2, 9.0)]""",
    "own optimizer and scheduler": """
network = build(); build = lambda: network
sgd = torch.optim.SGD(network.parameters(), lr=0.1, momentum=0.9)
parts["optimizers"] = sgd, torch.optim.lr_scheduler.StepLR(sgd, 2, 0.5)""",
}


@pytest.fixture(autouse=True)
def collect_nothing(monkeypatch: pytest.MonkeyPatch) -> None:
    """A Trainer collects garbage for a quarter second."""
    monkeypatch.setattr(gc, "collect", lambda *_: 0)


@pytest.mark.parametrize("name", HONOURED)
def test_training_is_the_trainers(name: str) -> None:
    source = BASE + HONOURED[name]
    program: dict[str, Any] = {}
    exec(source, program)
    own = program["trainer"]({})
    first = copy.deepcopy(own.model.state_dict())
    own.train()
    want = {n: x for n, x in own.evaluate().items() if n in ("eval_loss", "eval_mean")}
    run = Run(source, validate=-1, restarts=(4,))
    run.compare(first, own.model.state_dict())
    assert {name: run.numbers[name] for name in want} == pytest.approx(want, abs=1e-5)
    assert run.steps == own.state.global_step
    assert run.notes.count("trainer has") == run.notes.count("a shard has")


def test_workers_find_the_submitted_examples_in_data_that_learns_the_epoch() -> None:
    with contextlib.closing(start_job()) as job:
        job.call("open", (BASE + HONOURED["data that learns the epoch"], {}))
        assert job.call("inspect", False)["sample"] == job.call("inspect", True)["sample"]


def test_bfloat16_and_logged_values() -> None:
    source = """
arguments.update(bf16=True)
class Trainer(Trainer):
    def compute_loss(self, model, inputs, **rest):
        hook = model.classifier.register_forward_hook(lambda *a: self.log({"bytes": a[2].element_size()}))
        loss = super().compute_loss(model, inputs, **rest)
        hook.remove()
        return loss"""
    assert Run(BASE + CLASSIFIER + source).sums == {"bytes": 8}


def test_export_loads(tmp_path: Path) -> None:
    run = Run(BASE, export=str(tmp_path))
    loaded = transformers.AutoModelForCausalLM.from_pretrained(tmp_path).state_dict()
    assert run.measure(loaded) == 0


# The name that a job can waive, the program, and a part of the reason.
WAIVABLE = [
    ("get_batch_samples", "Trainer.get_batch_samples = lambda *_: 1 / 0", "the job replaces"),
    (
        "load_best_model_at_end",
        "arguments.update(load_best_model_at_end=True, eval_strategy='epoch', save_strategy='epoch')",
        "how.checkpoint.best",
    ),
    ("fp16", "arguments.update(fp16=True)", "want bf16"),
    (
        "accelerator_config",
        "arguments.update(accelerator_config={'split_batches': True})",
        "follow",
    ),
    ("seed", "arguments.update(seed=7)", "want what.seed: 7"),
    ("num_train_epochs", "arguments.update(num_train_epochs=1.5)", "want what.steps: 5"),
    ("max_steps", "arguments.update(max_steps=6)", "want what.epochs: 2"),
    ("per_device_train_batch_size", "arguments.update(gradient_accumulation_steps=2)", "16"),
    ("sampler", "Trainer._get_train_sampler = lambda *_: range(22)", "a range"),
]


@pytest.mark.parametrize(("name", "rest", "reason"), WAIVABLE, ids=[row[0] for row in WAIVABLE])
def test_refused_unless_waived(name: str, rest: str, reason: str) -> None:
    text = read_refusal(BASE + rest)
    assert f"{name} (" in text
    assert reason in text
    assert re.findall(r"objection (\w+):", text) == [name]
    Run(BASE + rest, waive=[name])


def test_a_training_step_that_reads_the_gradient_is_named() -> None:
    source = f"""{BASE}
class Trainer(Trainer):
    def training_step(self, model, *rest):
        loss = super().training_step(model, *rest)
        model.lm_head.weight.grad.zero_()
        return loss"""
    assert "training_step that uses a gradient" in read_refusal(source)
    assert Run(source, waive=["training_step"]).digest == Run(BASE).digest


@pytest.mark.parametrize("given", ["deepspeed={'zero_optimization': {'stage': 2}}", "fsdp=True"])
def test_sharding_is_named(given: str) -> None:
    text = read_refusal(f"{BASE}arguments.update({given})")
    assert f"want no {given.partition('=')[0]}" in text


def test_a_term_of_the_loss_that_ignores_the_tokens_is_named() -> None:
    plan, auxiliary = (
        {"nproc": 1},
        """
class Trainer(Trainer):
    def compute_loss(self, model, inputs, **rest):
        return super().compute_loss(model, inputs, **rest) + model.lm_head.weight[inputs["input_ids"]].std()""",
    )
    assert "not divided by num_items_in_batch" in list_notes(BASE + ACCUMULATE + auxiliary, **plan)
    assert "num_items_in_batch" not in list_notes(BASE + ACCUMULATE, **plan)


def test_the_users_code_sees_the_number_of_processes() -> None:
    source = """
import os
class Trainer(Trainer):
    def __init__(self, model, settings, **rest):
        settings.learning_rate *= settings.world_size / 2
        super().__init__(model, settings, **rest)
        os.environ.get("WORLD_SIZE")
    def evaluate(self, *arguments, **keywords):
        return {n: x * self.args.world_size for n, x in super().evaluate(*arguments, **keywords).items()}"""
    plain = BASE + "arguments.update(per_device_train_batch_size=4)"
    run, usual = Run(plain + source, nproc=2), Run(plain, nproc=2)
    assert (run.digest, run.numbers) == (usual.digest, usual.numbers)
    assert "reads the variable WORLD_SIZE" in run.notes
    assert "A step has 8 examples, which is 2 times torchrun's batch if" in run.notes
    assert "that of one process" not in usual.notes


@pytest.mark.parametrize(
    ("question", "name"),
    [
        ("accelerate.PartialState().num_processes", "PartialState.num_processes"),
        ("self.args.distributed_state.num_processes", "PartialState.num_processes"),
        ("self.accelerator.state.num_processes", "AcceleratorState.num_processes"),
        ("os.getenv('WORLD_SIZE')", "the variable WORLD_SIZE"),
        ("os.environ.copy().get('WORLD_SIZE')", "the variable WORLD_SIZE"),
        ("dict(os.environ).get('LOCAL_WORLD_SIZE')", "the variable LOCAL_WORLD_SIZE"),
        ("self.args.parallel_mode", "TrainingArguments.parallel_mode"),
        ("self.get_total_train_batch_size(self.args)", "Trainer.get_total_train_batch_size"),
        (
            "transformers.trainer_utils.total_processes_number(-1)",
            "transformers.trainer_utils.total_processes_number",
        ),
    ],
)
def test_other_ways_to_the_number_of_processes_warn(question: str, name: str) -> None:
    if "batch_size" in name and not hasattr(transformers.Trainer, "get_total_train_batch_size"):
        pytest.skip("this version of transformers lacks the method")
    source = f"""{BASE}arguments.update(per_device_train_batch_size=4)
import accelerate, os, transformers
class Trainer(Trainer):
    def create_optimizer(self, *arguments):
        {question}
        return super().create_optimizer(*arguments)"""
    assert f"reads {name}, which is that of one process" in Run(source, nproc=2).notes


def test_compute_metrics_is_a_hook_and_a_frozen_teacher_no_change() -> None:
    source = """
arguments.update(eval_strategy="epoch")
scores = []
parts["compute_metrics"] = lambda _: scores.append(1) or {"calls": len(scores)}
class Trainer(Trainer):
    def __init__(self, *arguments, **keywords):
        super().__init__(*arguments, **keywords)
        self.teacher = build().eval()
    def compute_loss(self, model, inputs, *rest, **keywords):
        self.teacher(**inputs, output_hidden_states=True)
        return super().compute_loss(model, inputs, *rest, **keywords)"""
    run = Run(BASE + CLASSIFIER + source, shards=1, size=8, nproc=1, restarts=(4,))
    assert run.numbers["eval_calls"] == 3
    assert "trainer" not in run.notes
