"""Rules for the imports of the package."""

from __future__ import annotations

import ast
import graphlib
import pathlib
import subprocess
import sys

import ringleader_lane

PACKAGE = pathlib.Path(ringleader_lane.__file__).parent


def list_imports(file: pathlib.Path) -> set[str]:
    """Returns the package's modules that a file imports, also in functions and only for types."""
    found: set[str] = set()
    for node in ast.walk(ast.parse(file.read_text())):
        if isinstance(node, ast.ImportFrom) and node.level:
            names = [node.module] if node.module else [alias.name for alias in node.names]
            found.update(f"{file.parent.name}.{n}" if node.level == 1 else n for n in names)
    return found


def test_imports_have_no_cycle() -> None:
    graph = {f"{f.parent.name}.{f.stem}": list_imports(f) for f in PACKAGE.glob("*/*.py")}
    assert {"runtime.program", "state.keeper"} <= graph["runtime.lane"]
    graphlib.TopologicalSorter(graph).prepare()  # its CycleError names the modules


def test_libraries_are_left_to_the_program() -> None:
    """A program may set variables before it imports NumPy, and may have no PyTorch or JAX."""
    script = (
        "import sys, ringleader_lane.runtime.processes\n"
        "assert not {'numpy', 'torch', 'jax'} & sys.modules.keys()\n"
        "import ringleader_lane.runtime.lane\n"
        "assert not {'torch', 'jax'} & sys.modules.keys()\n"
    )
    subprocess.run([sys.executable, "-c", script], cwd=PACKAGE.parent, check=True)
