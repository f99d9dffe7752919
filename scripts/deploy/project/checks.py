"""Checks what a deployment gives a program."""

import importlib
import tempfile
from pathlib import Path


def check_deployment(key: str) -> None:
    """Raises an error unless the program has its packages and folders, and not the worker's key."""
    importlib.import_module("safetensors")  # no worker has it outside of the environment
    for folder in Path.home(), Path(tempfile.gettempdir()):
        (folder / "written").write_text("by the program")
    try:
        Path(key).read_bytes()
    except PermissionError:  # a missing file would prove nothing
        return
    raise RuntimeError(f"the program can read {key}")
