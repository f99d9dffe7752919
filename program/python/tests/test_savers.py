"""A subclass of ModelCheckpoint gets the trainer and the module that its hooks would remember."""

import runpy
from pathlib import Path
from typing import Any

import pytest

pytest.importorskip("torch")
savers = pytest.importorskip("ringleader_lane.scripts.savers")

CLASSES = '''
import functools

def decorate(method):
    @functools.wraps(method)
    def call(*arguments):
        return method(*arguments)
    return call

class Base:
    def setup(self, trainer, module): ...
    def on_train_start(self, trainer, module):
        self.started = True
    def on_validation_end(self, trainer, module): ...
    def on_test_start(self, trainer, module): ...
    def save(self): ...

class Own(Base):
    def on_validation_end(self, trainer, net):
        """A docstring."""
        {body}
        super().on_validation_end(trainer, module=net)
    def on_test_start(self, trainer, net):
        self.tested = net.training
    def save(self):
        print(self.kept)

class Child(Own):
    def on_validation_end(self, *arguments):
        return super().on_validation_end(*arguments)

class Replacing(Own):
    def on_validation_end(self, *arguments):
        pass

class Busy(Own):
    def on_train_start(self, trainer, net):
        self.average[0] = net.weight

class Decorated(Own):
    @decorate
    def on_train_start(self, trainer, net):
        pass

class Unreadable(Own):
    on_train_start = functools.partialmethod(print)

class Prepared(Own):
    def setup(self, trainer, net):
        self.kept = net
'''


def read_callback(folder: Path, body: str, kind: str = "Own", unused: str = "") -> Any:
    file = folder / "callbacks.py"
    file.write_text(CLASSES.format(body=body))
    classes = runpy.run_path(str(file))
    return savers.Saver(classes[kind](), classes["Base"], lambda hook: hook == unused)


@pytest.mark.parametrize("kind", ["Own", "Child"])
@pytest.mark.parametrize(
    ("body", "supplied"),
    [
        ("pass", {}),
        ("self.kept = net", {"kept": "module"}),
        ("self.kept: object = trainer", {"kept": "trainer"}),
        ("self.kept = net; self.other = trainer", {"kept": "module", "other": "trainer"}),
    ],
)
def test_references_are_supplied(
    tmp_path: Path, body: str, supplied: dict[str, str], kind: str
) -> None:
    saver = read_callback(tmp_path, body, kind)
    saver.supply("trainer", "module")
    assert vars(saver.callback) == supplied


@pytest.mark.parametrize(
    ("kind", "body"),
    [
        ("Own", "self.kept = net.state_dict()"),
        ("Own", "self.kept += 1"),
        ("Own", "net = net.encoder; self.kept = net"),
        ("Own", "if self.exports: self.kept = net"),
        ("Own", "self.kept = net; self.count = 1"),
        ("Own", "self.kept = net; self.make_folder()"),
        ("Own", "self.kept = net; self.__hidden = net"),
        ("Own", "self.kept = net; super().on_train_start(trainer, net)"),
        ("Own", "self.kept = net; super().on_validation_end(trainer, net.cpu())"),
        ("Replacing", "self.kept = net"),
        ("Busy", "self.kept = net"),
        ("Decorated", "self.kept = net"),
        ("Unreadable", "self.kept = net"),
    ],
)
def test_hooks_that_do_more_cause_a_warning(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], kind: str, body: str
) -> None:
    saver = read_callback(tmp_path, body, kind)
    saver.warn()
    saver.supply("trainer", "module")
    assert vars(saver.callback) == {}
    assert f"{kind} reads self.kept when it saves" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("kind", "body"),
    [("Own", "self.count += 1"), ("Own", "self.kept = net"), ("Prepared", "self.kept = net.cpu()")],
)
def test_no_warning_if_the_saving_lacks_nothing(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], kind: str, body: str
) -> None:
    read_callback(tmp_path, body, kind).warn()
    assert capsys.readouterr().err == ""


def test_an_unused_hook_supplies_nothing_and_causes_no_warning(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    saver = read_callback(tmp_path, "self.kept = net", unused="on_validation_end")
    saver.warn()
    saver.supply("trainer", "module")
    assert vars(saver.callback) == {}
    assert capsys.readouterr().err == ""


def test_an_edit_during_the_training_changes_nothing(tmp_path: Path) -> None:
    saver = read_callback(tmp_path, "self.kept = net")
    (tmp_path / "callbacks.py").write_text("")
    saver.supply("trainer", "module")
    assert saver.callback.kept == "module"
