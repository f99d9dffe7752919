#!/usr/bin/env python3
"""Trains the examples of PyTorch on a GPU, alone and through faults, and compares the bits.

    python examples.py --ringleader PATH --data DIR [--only NAME]

DIR is a data set of Ringleader. Two workers share the GPU if there is only one. On the strict
device, the GPU of one worker breaks too. Prints a table, and exits with 1 if a row has failed.
"""

from __future__ import annotations

import argparse
import importlib.util
import json
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
from typing import Any, NamedTuple

ROOT = pathlib.Path(__file__).resolve().parents[2]
STEPS, LAST_FAULT = 12, 5
NEVER = 10**9  # waits of the strict device


class Example(NamedTuple):
    file: str
    metric: str  # the beginning of a curve's name
    packages: tuple[str, ...] = ()
    settings: tuple[str, ...] = ()
    source: str = ""  # the example that it forks
    evaluates: bool = True


CLICKS = ("what.program.config.rows=10000", "what.examples_per_shard=64")
EXAMPLES = {
    "digits": Example("digits", "accuracy", ("sklearn",)),
    "resnet": Example("resnet", "accuracy", ("sklearn",)),
    "chars": Example("chars", "loss", evaluates=False),
    "gpt": Example("gpt", "train/accuracy", evaluates=False),
    "gan": Example("gan", "distance"),
    "lightning_digits": Example(
        "lightning_digits",
        "val_accuracy",
        ("lightning", "sklearn"),
        ("what.examples_per_shard=32",),
    ),
    "transformers_digits": Example(
        "transformers_digits",
        "eval_accuracy",
        ("transformers", "accelerate", "sklearn"),
        ("what.examples_per_shard=16", "what.program.waive=[max_steps]"),
    ),
    "lora": Example("lora", "loss", ("transformers", "peft"), evaluates=False),
    "timm_digits": Example("timm_digits", "accuracy", ("timm", "sklearn")),
    "sasrec": Example("sasrec", "recall@10"),
    "towers": Example("towers", "recall@10"),
    "clicks": Example("clicks", "auc", ("pyarrow",), CLICKS),
    "fork": Example("clicks", "auc", ("pyarrow",), CLICKS, "clicks"),
}


class FailedError(Exception):
    """An example has not done what it should."""


class Trainer:
    def __init__(self, ringleader: str, data: str, folder: pathlib.Path) -> None:
        self.ringleader, self.data, self.folder = ringleader, data, folder
        self.is_strict = importlib.util.find_spec("strictdevice") is not None
        self.waits = 0  # of the last run without faults. Three workers wait more often.

    def train(self, name: str, has_faults: bool) -> Any:
        """Returns the summary of a run, as `ringleader runs compare` prints it."""
        example, plan = EXAMPLES[name], self.folder / "plan"
        job = self.folder / "programs" / f"{example.file}.yaml"
        run = self.folder / f"{name}-{'faults' if has_faults else 'alone'}"
        steps = STEPS * (2 if example.source else 1)
        settings = [
            *example.settings,
            *([f"what.data={self.data}"] if example.metric == "recall@10" else []),
            *("what.epochs=0", f"what.steps={steps}", "what.shards=2", "how.device=cuda"),
            *(f"how.python={sys.executable}", f"how.checkpoint.every={LAST_FAULT + 1}"),
            f"how.evaluate.every={STEPS if example.evaluates else 0}",
            *("how.deadlines.hang=1m", "how.deadlines.assemble=5m"),
        ]
        command = [self.ringleader, "local", str(job), f"--dir={run}", "--lanes=1"]
        command += (f"--set={setting}" for setting in settings)
        if example.source:
            command += [f"--resume={self.folder / example.source}-alone", "--fork"]
        if has_faults:
            first = steps - STEPS
            command += ["--workers=2", f"--fault=kill:worker:1@{first + 2}"]
            command += [f"--fault=join:worker@{first + LAST_FAULT}"]
        environment = os.environ | {"STRICT_DEVICE_PLAN": str(plan)}
        plan.write_text(f"{self.waits if has_faults else NEVER} fail")
        done = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
        if done.returncode:
            print(done.stdout, done.stderr, file=sys.stderr)
            raise FailedError(done.stderr.splitlines()[-1])
        if not has_faults:
            self.waits = NEVER - int(plan.read_text().split()[0])
        elif self.is_strict and (plan.exists() or not self.waits):
            raise FailedError("the job has ended before its device broke")
        compare = [self.ringleader, "runs", "compare", str(run), "--json"]
        return json.loads(subprocess.check_output(compare))["runs"][0]

    def check(self, name: str) -> str:
        """Returns what an example has shown."""
        example = EXAMPLES[name]
        if missing := [p for p in example.packages if not importlib.util.find_spec(p)]:
            return f"skipped: needs {', '.join(missing)}"
        if example.file == "clicks":  # writes its log
            subprocess.run([sys.executable, self.folder / "programs" / "clicks.py"], check=True)
        if example.source and not (self.folder / f"{example.source}-alone").exists():
            self.train(example.source, has_faults=False)
        alone, faulted = self.train(name, has_faults=False), self.train(name, has_faults=True)
        if (digest := alone["state_digest"]) != faulted["state_digest"]:
            raise FailedError(f"state digest {digest} alone, {faulted['state_digest']} with faults")
        for curve in alone["curves"]:
            if curve["name"].startswith(example.metric):
                return f"{curve['name']} {curve['values'][-1]:.4g}; one digest, {digest[:16]}"
        raise FailedError(f"no curve {example.metric} in {[c['name'] for c in alone['curves']]}")


def main() -> int:
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--ringleader", required=True, type=os.path.abspath)
    parser.add_argument("--data", required=True, type=os.path.abspath)
    parser.add_argument("--only", action="append", choices=EXAMPLES)
    options, status = parser.parse_args(), 0
    print("| example | result |\n|---|---|")
    with tempfile.TemporaryDirectory() as folder:
        shutil.copytree(ROOT / "examples" / "programs", pathlib.Path(folder, "programs"))
        trainer = Trainer(options.ringleader, options.data, pathlib.Path(folder))
        for name in options.only or EXAMPLES:
            try:
                result = trainer.check(name)
            except FailedError as error:
                result, status = f"FAILED: {str(error).replace('|', ' ')}", 1
            print(f"| {name} | {result} |", flush=True)
    return status


if __name__ == "__main__":
    sys.exit(main())
