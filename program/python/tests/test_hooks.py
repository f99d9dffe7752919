"""The table of hooks: each hook of the installed libraries, with each effect, against fit or train.

A job agrees with the library's own trainer, or names the hook. By default the test takes one effect
for each hook. HOOKS=all takes all (make test-trainers), and HOOKS=TEXT the rows whose names have it.
With HOOKS=all, SAMPLE_EVERY=4 draws a quarter of the rows with SAMPLE_SEED.
"""

from __future__ import annotations

import collections
import dataclasses
import functools
import gc
import importlib
import inspect
import logging
import os
import random
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

import pytest
from trainerjobs import Run

from ringleader_lane.core.errors import Refused

pytestmark = pytest.mark.filterwarnings("ignore")

PACKAGE = os.environ.get("LIGHTNING", "lightning.pytorch")
CHOSEN = os.environ.get("HOOKS", "")
SEED, EVERY = os.environ.get("SAMPLE_SEED", "0"), int(os.environ.get("SAMPLE_EVERY", "1"))

NETWORK = """
import torch
from torch import nn

torch.manual_seed(0)
points, called = torch.randn(8, 3), set()

def build(model):
    model.first, model.last, model.count = nn.Linear(3, 3), nn.Linear(3, 1), 0
    model.first.bias.requires_grad_(False)
    model.register_buffer("gain", torch.ones(()))

def compute(model, x):
    error = model.last(model.first(x).tanh())[:, 0] - x.sum(1)
    return error.square().mean() * model.gain * (1 + model.count / 20)
"""

LIGHTNING = f"""{NETWORK}
import {PACKAGE} as L

class Base(L.LightningModule):
    def __init__(self):
        super().__init__()
        build(self)
    def training_step(self, batch, batch_idx):
        self.log("train_loss", loss := compute(self, batch), on_epoch=True)
        return loss
    def validation_step(self, batch, batch_idx):
        self.log("val_loss", compute(self, batch))
    def configure_optimizers(self):
        sgd = torch.optim.SGD(self.parameters(), lr=0.1, momentum=0.5)
        return [sgd], [torch.optim.lr_scheduler.ExponentialLR(sgd, 0.9)]
    def train_dataloader(self):
        return torch.utils.data.DataLoader(points, 4)
    def val_dataloader(self):
        return torch.utils.data.DataLoader(points[:3], 3)

Module, callbacks = Base, []

def trainer(config):
    return Module(), dict(max_epochs=3, callbacks=[kind() for kind in callbacks])
"""

TRANSFORMERS = f"""{NETWORK}
import transformers as T

class Network(nn.Module):
    def __init__(self):
        super().__init__()
        build(self)
    def forward(self, x, labels):
        return dict(loss=compute(self, x))

class Trainer(T.Trainer):
    def _get_train_sampler(self, *_):
        return torch.utils.data.SequentialSampler(self.train_dataset)

callbacks, make_sgd = [], lambda model: torch.optim.SGD(model.parameters(), lr=0.1, momentum=0.5)
arguments = dict(
    output_dir="out", use_cpu=True, report_to="none", disable_tqdm=True, save_strategy="no",
    per_device_train_batch_size=2, gradient_accumulation_steps=2, eval_strategy="epoch",
    logging_steps=2,
)

def trainer(config):
    model, rows = Network(), [dict(x=x, labels=0) for x in points]
    sgd = make_sgd(model)
    parts = dict(optimizers=(sgd, sgd and torch.optim.lr_scheduler.ExponentialLR(sgd, 0.9)))
    return Trainer(
        model, T.TrainingArguments(**arguments), train_dataset=rows, eval_dataset=rows[:3],
        callbacks=[kind() for kind in callbacks], **parts,
    )
"""

EFFECTS = {
    "nothing": "pass",
    "log": "LOG",
    "weight": "model.last.weight.data.mul_(0.9)",
    "buffer": "model.gain.mul_(0.9)",
    "rate": "OPTIMIZER.param_groups[0]['lr'] *= 0.8",
    "thaw": "model.first.bias.requires_grad_(True)",
    "count": "self.count += 1; model.count = self.count",
    "stop": "STOP = True",
}

OF_LIGHTNING = {"OPTIMIZER": "model.trainer.optimizers[0]", "STOP": "model.trainer.should_stop"}
OF_LIGHTNING |= {"LOG": "model.log('seen', model.last.bias.sum())", "EPOCH": "model.current_epoch"}
OF_TRANSFORMERS = {"OPTIMIZER": "kwargs['optimizer']", "STOP": "args[2].should_training_stop"}
OF_TRANSFORMERS |= {"LOG": "args[2].should_log = HOOK != 'on_log'", "EPOCH": "int(args[1].epoch)"}

# With any effect these must agree.
AGREEING = (
    *("on_before_optimizer_step", "configure_gradient_clipping", "lr_scheduler_step"),
    *("on_after_backward", "on_train_batch_start", "on_train_batch_end", "on_train_epoch_start"),
    *("on_train_epoch_end", "on_validation_epoch_end", "on_validation_end", "on_train_end"),
    *("on_pre_optimizer_step", "on_optimizer_step", "on_step_begin", "on_step_end"),
    *("on_epoch_begin", "on_epoch_end", "on_evaluate", "on_log"),
)

# The library's own trainer fails with these effects in these hooks. It must train all other rows.
BEFORE_OPTIMIZER = (
    "prepare_data",
    "setup",
    "configure_model",
    "configure_callbacks",
    "configure_optimizers",
)
INVALID = {
    "rate": BEFORE_OPTIMIZER,
    # Autograd still needs the old value.
    "buffer": (
        "log",
        "on_before_zero_grad",
        "optimizer_zero_grad",
        "on_before_backward",
        "backward",
    ),
    # Lightning allows no self.log there.
    "log": (
        *(*BEFORE_OPTIMIZER, "on_fit_start", "on_fit_end", "on_train_end", "teardown", "log"),
        *("on_sanity_check_start", "on_sanity_check_end", "on_validation_end", "lr_scheduler_step"),
        *("on_validation_model_zero_grad", "on_validation_model_eval", "on_validation_model_train"),
        *("on_before_batch_transfer", "transfer_batch_to_device", "on_after_batch_transfer"),
        *("train_dataloader", "val_dataloader"),
    ),
}
# These need a model of transformers, another package, or a second argument.
INVALID_ARGUMENTS = (
    *("label_smoothing_factor", "gradient_checkpointing", "neftune_noise_alpha"),
    *("use_liger_kernel", "load_best_model_at_end", "dataloader_persistent_workers"),
    *("tpu_metrics_debug", "past_index"),  # transformers 4: for a TPU, and for XLNet
)
INVALID_ROWS = {f"TrainingArguments.{name}" for name in INVALID_ARGUMENTS} | {
    f"{family}.{hook} {effect}"
    for family in ("LightningModule", "Callback")
    for effect, hooks in (*INVALID.items(), ("buffer later", INVALID["buffer"]))
    for hook in hooks
}


class Family(NamedTuple):
    """A class with hooks, and a program that has a subclass of it."""

    base: str  # the program
    head: str  # of the subclass, which is named Own
    tail: str  # installs it
    model: str  # the model in a hook
    words: dict[str, str]
    plan: dict[str, Any]


ONE_SHARD = {"size": 4, "shards": 1}
FAMILIES = {
    "LightningModule": Family(LIGHTNING, "Base", "Module = Own", "self", OF_LIGHTNING, ONE_SHARD),
    "Callback": Family(
        LIGHTNING, "L.Callback", "callbacks.append(Own)", "args[1]", OF_LIGHTNING, ONE_SHARD
    ),
    "TrainerCallback": Family(
        *(TRANSFORMERS, "T.TrainerCallback", "callbacks.append(Own)", "kwargs['model']"),
        *(OF_TRANSFORMERS, {"size": 2, "shards": 2}),
    ),
}


def list_hooks(family: str) -> list[str]:
    """Returns the library's own list."""
    if family == "TrainerCallback":
        kinds = [pytest.importorskip("transformers").TrainerCallback]
    else:
        library, hooks = (
            pytest.importorskip(PACKAGE),
            importlib.import_module(f"{PACKAGE}.core.hooks"),
        )
        of_module = (
            hooks.ModelHooks,
            hooks.DataHooks,
            hooks.CheckpointHooks,
            library.LightningModule,
        )
        kinds = [library.Callback] if family == "Callback" else of_module
    members = (pair for kind in kinds for pair in vars(kind).items())
    names = [name for name, x in members if inspect.isfunction(x) and not name.startswith("_")]
    return [name for name in names if name != "configure_sharded_model"]  # it excludes another


def write_program(family: Family, bodies: dict[str, str]) -> str:
    lines = [f"class Own({family.head}):", "    count = 0"]
    for hook, body in bodies.items():
        text = body
        for word, meaning in family.words.items():
            text = text.replace(word, meaning)
        lines += [
            f"    def {hook}(self, *args, **kwargs):",
            *(f"        {line}" for line in text.replace("HOOK", repr(hook)).splitlines()),
            f"        return super().{hook}(*args, **kwargs)",
        ]
    return "\n".join([family.base, *lines, family.tail])


def train_by_library(source: str) -> tuple[dict[str, Any], dict[str, Any], dict[str, float]]:
    """Returns the globals of the program, its weights, and the numbers of its last validation."""
    program: dict[str, Any] = {}
    exec(source, program)
    made = program["trainer"]({})
    if isinstance(made, tuple):
        quiet = "logger", "enable_checkpointing", "enable_progress_bar", "enable_model_summary"
        own = program["L"].Trainer(**made[1], **dict.fromkeys(quiet, False), accelerator="cpu")
        own.fit(made[0])
        return program, made[0].state_dict(), {n: float(x) for n, x in own.callback_metrics.items()}
    made.remove_callback(program["T"].PrinterCallback)
    made.train()
    last = (e for e in made.state.log_history if e["step"] == made.state.global_step)
    numbers = {name: x for entry in last for name, x in entry.items() if name == "eval_loss"}
    numbers["logs"] = sum("loss" in entry for entry in made.state.log_history)
    return program, made.model.state_dict(), numbers


def judge_program(source: str, name: str, plan: dict[str, Any]) -> tuple[str, str]:
    """Returns "agree", "named", "silent" or "invalid", and what the job has said."""
    try:
        _, weights, numbers = train_by_library(source)
    except Exception as error:
        return "invalid", str(error)
    try:
        run = Run(source, restarts=(3,), **plan)
    except Refused as error:
        return "named" if name in str(error) else "silent", f"refused: {error}"
    except RuntimeError as error:
        return "named" if f", in {name}\n" in str(error) else "silent", str(error)
    if "trainer" in run.tree:
        run.numbers["logs"] = str(run.tree["trainer"]["library"]).count("['loss',")
        if "seen" in numbers:  # it may be later than the last validation
            run.numbers.setdefault("seen", run.figures.get("seen", numbers["seen"]))
    # A job without a state for hooks has the values of the training only in its curves.
    numbers = {
        n: x for n, x in numbers.items() if n.startswith(("val", "eval")) or n in run.numbers
    }
    own = {n: run.numbers.get(n) for n in numbers}
    if run.measure(weights) < 1e-5 and own == pytest.approx(numbers, abs=1e-5):
        return "agree", ""
    said = f"{run.measure(weights):.2g} apart, {own} for {numbers}; {run.notes}"
    return "named" if name in run.notes else "silent", said


def list_rows(family: str) -> Iterator[tuple[str, str, str]]:
    """Yields hook, effect and program. Hooks that the library never calls share one program."""
    hooks, parts = list_hooks(family), FAMILIES[family]
    marks = {hook: "called.add(HOOK)" for hook in hooks}
    called = train_by_library(write_program(parts, marks))[0]["called"]
    yield "others", "nothing", write_program(parts, {h: "pass" for h in hooks if h not in called})
    variants = [(e, when) for when in ("True", "EPOCH == 1") for e in EFFECTS]
    variants = [(e, when) for e, when in variants if when == "True" or e not in ("nothing", "log")]
    for number, hook in enumerate(hook for hook in hooks if hook in called):
        for effect, when in variants if CHOSEN else [variants[(number * 5 + 2) % len(variants)]]:
            body = f"model = {parts.model}\nif {when}: {EFFECTS[effect]}"
            later = "" if when == "True" else " later"
            yield hook, effect + later, write_program(parts, {hook: body})


@pytest.fixture(autouse=True)
def work_quietly(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    monkeypatch.setattr(gc, "collect", lambda *_: 0)  # each train() would, for a quarter second
    logging.disable(logging.WARNING)
    yield
    logging.disable(logging.NOTSET)


def count_verdicts(rows: Iterator[tuple[str, bool, Callable[[], tuple[str, str]]]]) -> None:
    """A row has its name, whether it must agree, and its judge."""
    counts: collections.Counter[str] = collections.Counter()
    faults = []
    table = list(rows)
    if CHOSEN == "all" and EVERY > 1:
        drawn = random.Random(SEED).sample(range(len(table)), -(-len(table) // EVERY))
        table = [table[place] for place in sorted(drawn)]
    for name, must_agree, judge in table:
        if CHOSEN == "all" or any(part in name for part in CHOSEN.split(",")):
            verdict, said = judge()
            counts[verdict] += 1
            print(f"{verdict}: {name}: {said[-160:]}") if verdict == "named" else None
            if verdict == "silent" or (verdict == "named" and must_agree):
                faults.append(f"{name}: {said[-700:]}")
            if verdict == "invalid" and name not in INVALID_ROWS:
                faults.append(f"{name} fails in the library's own trainer: {said[-700:]}")
    print(dict(counts))
    assert not faults, "\n".join(faults)
    assert CHOSEN not in ("", "all") or counts["agree"] > counts["invalid"]


@pytest.mark.parametrize("family", FAMILIES)
def test_hooks_agree_or_are_named(family: str) -> None:
    count_verdicts(
        (
            f"{family}.{hook} {effect}",
            hook in AGREEING or effect in ("nothing", "log"),
            functools.partial(judge_program, source, hook, FAMILIES[family].plan),
        )
        for hook, effect, source in list_rows(family)
    )


# Other values for the arguments that have no number or boolean as their default.
VALUES = {
    **{"lr_scheduler_type": "cosine", "optim": "adagrad", "eval_strategy": "steps", "tf32": False},
    **{"save_strategy": "epoch", "logging_strategy": "epoch", "max_steps": 5, "data_seed": 3},
    **{"warmup_steps": 2, "warmup_ratio": 0.3, "eval_delay": 2, "neftune_noise_alpha": 5},
    **{"label_names": ["labels"], "eval_accumulation_steps": 1, "torch_empty_cache_steps": 2},
    **{"metric_for_best_model": "loss", "include_num_input_tokens_seen": "all"},
    **{"accelerator_config": {"split_batches": True}, "debug": "underflow_overflow"},
}
# These reach other machines, take minutes, or change this process for the tests that follow.
UNTRIED = ("push_to_hub", "torch_compile", "use_cpu", "full_determinism", "enable_jit_checkpoint")


def list_arguments() -> Iterator[tuple[str, Any]]:
    for field in dataclasses.fields(pytest.importorskip("transformers").TrainingArguments):
        name, default = field.name, field.default
        if name in VALUES:
            yield name, VALUES[name]
        elif type(default) is bool and name not in UNTRIED:
            yield name, not default
        elif type(default) in (int, float) and field.init and name != "local_rank":
            yield name, default + 1 if type(default) is int else default / 2 or 0.1


def test_arguments_agree_or_are_named() -> None:
    base = TRANSFORMERS + "make_sgd = lambda _: None\narguments.update(learning_rate=0.05)\n"
    base += "arguments.update(adam_epsilon=1e-3)\n"
    plan = FAMILIES["TrainerCallback"].plan
    count_verdicts(
        (
            f"TrainingArguments.{name}",
            False,
            functools.partial(
                judge_program,
                f"{base}arguments[{name!r}] = {value!r}",
                name.removeprefix("dataloader_"),
                plan,
            ),
        )
        for name, value in list(list_arguments())[:: 1 if CHOSEN else 4]
    )
