"""A transformers.Trainer trains as its own train() does, or is refused by name."""

from __future__ import annotations

import copy
from pathlib import Path
from typing import Any

import pytest
from trainerjobs import Run, list_notes, read_refusal

transformers = pytest.importorskip("transformers")
pytest.importorskip("accelerate")

pytestmark = pytest.mark.filterwarnings("ignore")

BASE = """
import torch, transformers as T
from transformers import Trainer

torch.manual_seed(0)
ids = torch.randint(1, 12, (22, 6))
# The texts have 1 to 5 tokens that count.
rows = [
    {"input_ids": x, "labels": x.masked_fill(torch.arange(6) > 1 + i % 5, -100), "unused": i}
    for i, x in enumerate(ids)
]
sizes = dict(vocab_size=12, hidden_size=8, num_hidden_layers=1, num_attention_heads=2, intermediate_size=8)
arguments = dict(
    use_cpu=True, optim="sgd", learning_rate=0.2, train_sampling_strategy="sequential",
    disable_tqdm=True, save_strategy="no", per_device_eval_batch_size=5,
)
parts = {}

def build():
    return T.LlamaForCausalLM(T.LlamaConfig(**sizes))

def trainer(config):
    settings = T.TrainingArguments(**arguments)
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
    "smoothing and recomputed layers": """
arguments.update(label_smoothing_factor=0.2, gradient_checkpointing=True)""",
    "a plateau": PLATEAU,
    "metrics": CLASSIFIER + "parts['compute_metrics'] = lambda p: {'mean': p.predictions.mean()}",
    "a subclass that reads the step": """
class Trainer(Trainer):
    def compute_loss(self, model, inputs, return_outputs=False, num_items_in_batch=None):
        loss, outputs = super().compute_loss(model, inputs, True, num_items_in_batch)
        loss = loss * self.state.global_step / self.state.max_steps
        return (loss, outputs) if return_outputs else loss""",
    "own optimizer and scheduler": """
network = build(); build = lambda: network
sgd = torch.optim.SGD(network.parameters(), lr=0.1, momentum=0.9)
parts["optimizers"] = sgd, torch.optim.lr_scheduler.StepLR(sgd, 2, 0.5)""",
}


@pytest.fixture(autouse=True)
def work_elsewhere(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A Trainer makes its output_dir."""
    monkeypatch.chdir(tmp_path)


@pytest.mark.parametrize("name", HONOURED)
def test_training_is_the_trainers(name: str) -> None:
    source = BASE + HONOURED[name]
    program: dict[str, Any] = {}
    exec(source, program)
    own = program["trainer"]({})
    first = copy.deepcopy(own.model.state_dict())
    own.train()
    want = {n: x for n, x in own.evaluate().items() if n in ("eval_loss", "eval_mean")}
    run = Run(source, validate=-1)
    run.compare(first, own.model.state_dict())
    assert run.read_numbers() == pytest.approx(want, abs=1e-5)
    assert list_notes(source, validate=-1) == ""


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
    run = Run(BASE)
    run.lane.export({"step": 9, "directory": str(tmp_path)})
    loaded = transformers.AutoModelForCausalLM.from_pretrained(tmp_path).state_dict()
    assert all(loaded[name].equal(weight) for name, weight in run.weights.items())


# The name that a job can waive, the program, and a part of the reason.
WAIVABLE = [
    ("training_step", "class Trainer(Trainer):\n def training_step(*_): 1 / 0", "a method"),
    ("Own", "class Own(T.TrainerCallback): pass\nparts['callbacks'] = [Own]", "a callback"),
    (
        "EarlyStoppingCallback",
        "arguments.update(eval_strategy='steps', eval_steps=2, metric_for_best_model='f1')\n"
        "parts['callbacks'] = [T.EarlyStoppingCallback(3)]",
        "every: 2, and what.stop: {max: eval_f1, patience: 3}",
    ),
    ("ReduceLROnPlateau", PLATEAU, "want what.validate.every: epoch"),
    ("neftune_noise_alpha", "arguments.update(neftune_noise_alpha=5)", "does not follow"),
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
    ("sampler", "arguments.update(train_sampling_strategy='group_by_length')", "LengthGrouped"),
]


@pytest.mark.parametrize(("name", "rest", "reason"), WAIVABLE, ids=[row[0] for row in WAIVABLE])
def test_refused_unless_waived(name: str, rest: str, reason: str) -> None:
    text = read_refusal(BASE + rest)
    assert f"{name} (" in text
    assert reason in text
    assert text.endswith(f"what.program.waive: [{name}]")
    Run(BASE + rest, waive=[name])


@pytest.mark.parametrize("given", ["deepspeed={'zero_optimization': {'stage': 2}}", "fsdp=True"])
def test_sharding_is_named(given: str) -> None:
    text = read_refusal(f"{BASE}arguments.update({given})")
    assert f"want no {given.partition('=')[0]}" in text
