"""Rules for the imports of the package."""

from __future__ import annotations

import ast
import graphlib
import importlib.util
import pathlib
import re
import subprocess
import sys

import ringleader_lane

PACKAGE = pathlib.Path(ringleader_lane.__file__).parent

# A folder imports only from itself and from those before it. program/DESIGN.md describes them.
LAYERS = (
    *("core", "usercode", "data", "step", "state", "arrays", "torch"),
    *("trainers.attributes", "trainers.hooks", "trainers"),
    *("trainers.lightning", "trainers.huggingface", "scripts", "runtime", "checks", "server"),
)
TREES = {
    ".".join(file.relative_to(PACKAGE).with_suffix("").parts): ast.parse(file.read_text())
    for file in PACKAGE.glob("*/**/*.py")
}


def list_imports(module: str) -> set[str]:
    """Returns the package's modules that one imports, also in functions and only for types."""
    package, found = f"{PACKAGE.name}.{module}".rpartition(".")[0], set()
    for node in ast.walk(TREES[module]):
        if isinstance(node, ast.Import):
            found.update(alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            base = importlib.util.resolve_name("." * node.level + (node.module or ""), package)
            found.update([base, *(f"{base}.{alias.name}" for alias in node.names)])
    return {name for name in TREES if f"{PACKAGE.name}.{name}" in found}


def find_layer(module: str) -> int:
    return LAYERS.index(max((x for x in LAYERS if module.startswith(f"{x}.")), key=len))


def test_imports_have_no_cycle() -> None:
    graph = {module: list_imports(module) for module in TREES}
    assert {"runtime.program", "state.keeper"} <= graph["server.lane"]
    assert "core.errors" in graph["trainers.lightning.loop"]
    graphlib.TopologicalSorter(graph).prepare()  # its CycleError names the modules


def test_imports_follow_the_layers() -> None:
    pairs = ((module, other) for module in TREES for other in list_imports(module))
    assert [f"{a} imports {b}" for a, b in pairs if find_layer(b) > find_layer(a)] == []


def test_the_binary_embeds_each_module() -> None:
    """The patterns in program/python.go reach two levels of folders."""
    assert [module for module in TREES if module.count(".") > 2] == []


def test_the_design_names_files_that_exist() -> None:
    named = re.findall(r"`(\w+/[\w/.]*)`", (PACKAGE / "../../DESIGN.md").read_text())
    assert {f"{layer.replace('.', '/')}/" for layer in LAYERS} <= set(named)
    assert [name for name in named if not (PACKAGE / name).exists()] == []


def test_libraries_are_left_to_the_program() -> None:
    """A program may set variables before it imports NumPy, and may have no PyTorch or JAX."""
    script = (
        "import sys, ringleader_lane.server.processes\n"
        "assert not {'numpy', 'torch', 'jax'} & sys.modules.keys()\n"
        "import ringleader_lane.server.lane\n"
        "assert not {'torch', 'jax'} & sys.modules.keys()\n"
    )
    subprocess.run([sys.executable, "-c", script], cwd=PACKAGE.parent, check=True)
