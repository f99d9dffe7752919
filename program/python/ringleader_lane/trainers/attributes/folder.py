"""The folder of a script's outputs. In a worker it is temporary, and has another path each time."""

from __future__ import annotations

import os
import shutil
from typing import ClassVar

MARK = "\0folder"  # stands for the path in a state


class Folder:
    path: ClassVar[str] = ""  # empty: the program is no script
    is_temporary: ClassVar[bool] = False
    saved: ClassVar[str] = ""  # see make_checkpoint


def hide_folder(text: str) -> str:
    return text.replace(Folder.path, MARK) if Folder.path else text


def show_folder(text: str) -> str:
    return text.replace(MARK, Folder.path)


def make_checkpoint(step: int) -> None:
    """Makes the folder that on_save expects, without its files, and removes the one before."""
    if Folder.saved:
        shutil.rmtree(Folder.saved, ignore_errors=True)
    if Folder.is_temporary:
        Folder.saved = os.path.join(Folder.path, f"checkpoint-{step}")
        os.makedirs(Folder.saved, exist_ok=True)


def list_files() -> set[str]:
    """Returns those of a temporary folder, apart from checkpoints."""
    if not Folder.is_temporary:
        return set()
    paths = (os.path.join(at, name) for at, _, names in os.walk(Folder.path) for name in names)
    relative = (os.path.relpath(path, Folder.path) for path in paths)
    return {path for path in relative if not path.startswith("checkpoint-")}
