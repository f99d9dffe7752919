"""The folder of a script's outputs. In a worker it is temporary, and has another path each time."""

from __future__ import annotations

import itertools
import os
import shutil
from typing import ClassVar

MARK = "\0folder"  # stands for the path in a state
MAX_MIRRORED = 200  # folders


class Folder:
    path: ClassVar[str] = ""  # empty: the program is no script
    logs: ClassVar[str] = ""  # stands for log_dir of Lightning's logger; empty: path does
    calls: ClassVar[str] = ""  # see ../lightning/loggercalls.py; empty: they are not kept
    logger_name: ClassVar[str] = ""  # with which hooks may name their files
    is_temporary: ClassVar[bool] = False
    saved: ClassVar[str] = ""  # see make_checkpoint


def hide_folder(text: str) -> str:
    if Folder.is_temporary and Folder.logs:  # stored states have one mark for both folders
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


def is_checkpoint(name: str) -> bool:
    return name.startswith("checkpoint-") and name.removeprefix("checkpoint-").isdigit()


def mirror_folders(own: str, temporary: str) -> None:
    """Gives a temporary folder the subfolders of the script's own, which its hooks may expect."""
    if os.path.realpath(own) in (os.path.realpath(temporary), os.getcwd()):
        return
    for at, folders, _ in itertools.islice(os.walk(own), MAX_MIRRORED):
        folders[:] = sorted(name for name in folders if not is_checkpoint(name))
        for name in folders[:MAX_MIRRORED]:
            os.makedirs(os.path.join(temporary, os.path.relpath(at, own), name), exist_ok=True)
