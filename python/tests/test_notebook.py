from pathlib import Path

import nbclient
import nbformat
import pytest

NOTEBOOK = Path(__file__).parents[2] / "examples/notebook.ipynb"


def test_notebook(variables: dict[str, str], monkeypatch: pytest.MonkeyPatch) -> None:
    for name, value in variables.items():
        monkeypatch.setenv(name, value)
    notebook = nbformat.read(NOTEBOOK, as_version=4)
    nbclient.execute(notebook, timeout=180)

    outputs = [output for cell in notebook.cells for output in cell.get("outputs", [])]
    printed = "".join(output.get("text", "") for output in outputs)
    assert "the same bits as on this machine: True" in printed
    assert "weights: [ 1.  -2.   3.   0.5]" in printed
    assert "step 200/200" in printed
    assert any("image/png" in output.get("data", {}) for output in outputs)
