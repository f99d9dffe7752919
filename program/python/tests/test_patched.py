"""A patch on a name that a library has dropped causes a warning, and fails here."""

from __future__ import annotations

import ast
import importlib
import importlib.util
import pathlib
import re
import sys

import pytest

import ringleader_lane
from ringleader_lane.core.patched import Patched, list_tables, note_missing_names, note_rows

# Names of Python itself, and endings of longer names.
OTHERS = {
    *("_exit", "_fields", "_make", "_idle_semaphore", "_threads", "_work_queue", "_ns"),
    *("_epoch", "_step", "_extra_state", "_runtime", "_per_second", "_model_preparation_time"),
    *("_mem_cpu_alloc_delta", "_builtin_open", "_data", "_inst"),
}


def read_soft_name(node: ast.AST) -> object:
    """Returns a name whose absence raises no error: a text, a keyword, or an assigned attribute."""
    if isinstance(node, ast.Attribute) and isinstance(node.ctx, ast.Store):
        return None if getattr(node.value, "id", "") == "self" else node.attr
    return node.arg if isinstance(node, ast.keyword) else getattr(node, "value", None)


def test_the_table_has_each_private_name_that_may_vanish_silently() -> None:
    files = pathlib.Path(ringleader_lane.__file__).parent.rglob("*.py")
    trees = [ast.parse(file.read_text()) for file in files if file.name != "patched.py"]
    found = [read_soft_name(node) for tree in trees for node in ast.walk(tree)]
    used = {x for x in found if isinstance(x, str) and re.fullmatch(r"_[A-Za-z]\w+", x)}
    rows = [row for table in list_tables().values() for row in table]
    listed = {name for row in rows for name in row.names.split()}
    assert {"_tr_loss", "_evaluation_step", "_groups"} <= used
    assert used - listed - OTHERS == set()


@pytest.mark.parametrize("library", list_tables())
def test_the_installed_library_has_each_name(library: str) -> None:
    pytest.importorskip(library)
    rows = list_tables()[library]
    installed = [row for row in rows if importlib.util.find_spec(row.module.partition(".")[0])]
    for row in installed:
        importlib.import_module(row.module)
    assert note_rows(installed) == []


def test_a_renamed_method_is_named_with_the_version(monkeypatch: pytest.MonkeyPatch) -> None:
    pytest.importorskip("torch")
    monkeypatch.delattr(sys.modules["torch.utils.data._utils.worker"], "_worker_info")
    (note,) = note_missing_names()
    assert f"torch {sys.modules['torch'].__version__}, which lacks" in note
    assert "worker._worker_info" in note


@pytest.mark.parametrize(
    ("row", "is_noted"),
    [
        (Patched("pytest", "MonkeyPatch", "_setattr undo"), False),
        (Patched("pytest", "MonkeyPatch", "_gone"), True),
        (Patched("pytest", "Gone", "_setattr"), True),
        (Patched("pytest.gone", "", "_setattr"), True),
        (Patched("pytest.gone", "", "_setattr", is_lazy=True), False),
        (Patched("pytest", "MonkeyPatch", "_later", since="999.0"), False),
    ],
)
def test_attributes_classes_and_modules_are_missed(row: Patched, is_noted: bool) -> None:
    assert bool(note_rows([row])) == is_noted
