"""A subclass of ModelCheckpoint gets the trainer and the module that its hooks would remember."""

import runpy
from pathlib import Path
from typing import Any

import pytest

pytest.importorskip("torch")
savers = pytest.importorskip("ringleader_lane.scripts.savers")

CLASSES = """
import functools

def decorate(method):
    @functools.wraps(method)
    def call(*arguments):
        return method(*arguments)
    return call

class Base:
    def on_train_start(self, trainer, module):
        self.started = True
    def on_validation_end(self, trainer, module): ...
    def on_test_start(self, trainer, module): ...
    def save(self): ...

class Own(Base):
    {decorator}
    def on_validation_end(self, trainer, net):
        {body}
        raise AssertionError("the hook was called")
    def on_test_start(self, trainer, net):
        self.tested = net
    def save(self):
        print(self.kept)

class Child(Own):
    def on_validation_end(self, *arguments):
        super().on_validation_end(*arguments)
"""


def read_callback(folder: Path, body: str, kind: str = "Own", decorator: str = "") -> Any:
    file = folder / "callbacks.py"
    file.write_text(CLASSES.format(body=body, decorator=decorator))
    classes = runpy.run_path(str(file))
    return savers.Saver(classes[kind](), classes["Base"])


@pytest.mark.parametrize("decorator", ["", "@decorate"])
@pytest.mark.parametrize("kind", ["Own", "Child"])
@pytest.mark.parametrize(
    ("body", "supplied"),
    [
        ("print(net)", {}),
        ("net.kept = trainer", {}),
        ("self.kept = net", {"kept": "module"}),
        ("self.kept: object = trainer", {"kept": "trainer"}),
        ("self.kept = net; self.other = trainer", {"kept": "module", "other": "trainer"}),
    ],
)
def test_references_are_supplied(
    tmp_path: Path, body: str, supplied: dict[str, str], kind: str, decorator: str
) -> None:
    saver = read_callback(tmp_path, body, kind, decorator)
    saver.supply("trainer", "module")
    assert vars(saver.callback) == supplied


@pytest.mark.parametrize(
    "body",
    [
        "self.kept = net.state_dict()",
        "self.kept = trainer.current_epoch",
        "self.kept += 1",
        "net = net.encoder; self.kept = net",
        "self.kept = net; self.count = 1",
    ],
)
def test_other_values_cause_a_warning(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], body: str
) -> None:
    saver = read_callback(tmp_path, body)
    saver.warn()
    saver.supply("trainer", "module")
    assert vars(saver.callback) == {}
    assert "Own reads self.kept when it saves" in capsys.readouterr().err


@pytest.mark.parametrize("body", ["self.count += 1", "self.kept = net"])
def test_no_warning_if_the_saving_lacks_nothing(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], body: str
) -> None:
    read_callback(tmp_path, body).warn()
    assert capsys.readouterr().err == ""


def test_an_edit_during_the_training_changes_nothing(tmp_path: Path) -> None:
    saver = read_callback(tmp_path, "self.kept = net")
    (tmp_path / "callbacks.py").write_text("")
    saver.supply("trainer", "module")
    assert saver.callback.kept == "module"
