"""A hook of a ModelCheckpoint is called without its batch only if it cannot use the batch."""

import functools
import runpy
from pathlib import Path

import pytest

pytest.importorskip("torch")
readers = pytest.importorskip("ringleader_lane.trainers.lightning.readers")

NAMED = "self, trainer, module, batch, index"
PASS_ON = "super().hook(trainer, module, batch, index)"

CLASSES = """
def decorate(method):
    def call(self, *arguments):
        return method(self, *arguments)
    return call

class Base:
    def hook(self, trainer, module, batch, index):
        self.index = index

class Own(Base):
    def hook({parameters}):
        {body}

class Child(Own):
    def hook(self, *arguments):
        super().hook(*arguments)

class Decorated(Base):
    @decorate
    def hook(self, trainer, module, batch, index):
        self.batch = batch
"""


def define_classes(folder: Path, parameters: str, body: str) -> dict[str, type]:
    file = folder / "callbacks.py"
    file.write_text(CLASSES.format(parameters=parameters, body=body))
    return runpy.run_path(str(file))


@pytest.mark.parametrize(
    ("parameters", "body", "expected"),
    [
        (NAMED, "self.module = module", False),
        (NAMED, "del batch, index", False),
        (NAMED, "super(Own, self).hook(trainer, module, batch, index)", False),
        (NAMED, f"self.step = trainer.global_step; {PASS_ON}", False),
        (NAMED, "super().hook(trainer, module, batch=batch, index=index)", False),
        ("self, *arguments, **options", "super().hook(*arguments, **options)", False),
        (NAMED, f"self.batch = batch; {PASS_ON}", True),
        (NAMED, "module.example_input_array = batch", True),
        (NAMED, "self.is_due = index % 100 == 0", True),
        (NAMED, "self.read = lambda: batch", True),
        (NAMED, "self.seen = locals()", True),
        (NAMED, "super().hook(trainer, module, batch[0], index)", True),
        (NAMED, "super().other_hook(trainer, module, batch, index)", True),
        ("self, trainer, *others", "self.batch = others[1]", True),
    ],
)
def test_use_of_batch(tmp_path: Path, parameters: str, body: str, expected: bool) -> None:
    classes = define_classes(tmp_path, parameters, body)
    assert readers.may_use_batch(classes["Own"](), classes["Base"], "hook") is expected
    assert readers.may_use_batch(classes["Child"](), classes["Base"], "hook") is expected


def test_code_that_cannot_be_followed_may_use_the_batch(tmp_path: Path) -> None:
    classes = define_classes(tmp_path, NAMED, "pass")
    assert readers.may_use_batch(classes["Decorated"](), classes["Base"], "hook")

    replaced = classes["Own"]()
    replaced.hook = functools.partial(print, "batch")
    assert readers.may_use_batch(replaced, classes["Base"], "hook")
