"""The folder of a script's outputs. In a worker it is temporary, and has another path each time."""

from __future__ import annotations

import os
import shutil
from typing import ClassVar

MARK = "\0folder"  # stands for the path in a state


class Folder:
    path: ClassVar[str] = ""  # empty: the program is no script
    logs: ClassVar[str] = ""  # stands for log_dir of Lightning's logger; empty: path does
    is_temporary: ClassVar[bool] = False
    saved: ClassVar[str] = ""  # see make_checkpoint


def hide_folder(text: str) -> str:
    if Folder.is_temporary and Folder.logs:  # version 0.13 has one folder, and the same state
        text = text.replace(Folder.logs, MARK)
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


def open_logs(otherwise: str) -> str:
    """Returns log_dir. A logger would have made that folder by now."""
    if Folder.logs:
        os.makedirs(Folder.logs, exist_ok=True)
    return Folder.logs or otherwise
