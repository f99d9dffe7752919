"""Checks what a deployment gives a program."""

import ctypes
import importlib
import os
import socket
import subprocess
import tempfile
from pathlib import Path


def check_folders() -> None:
    """Raises an error unless the program can write where libraries expect to."""
    for folder in Path.home(), Path(tempfile.gettempdir()):
        (folder / "written").write_text("by the program")
    os.rmdir(tempfile.mkdtemp(dir="/tmp"))
    with tempfile.TemporaryFile(dir="/dev/shm") as batch:
        os.posix_fallocate(batch.fileno(), 0, 65 << 20)  # a container has 64 MiB by default
    with tempfile.TemporaryDirectory() as short, socket.socket(socket.AF_UNIX) as listener:
        listener.bind(short + "/listener-12345678")  # as multiprocessing does


def check_image() -> None:
    """Raises an error unless the program finds git, and a library where GKE puts the driver."""
    subprocess.run(["git", "--version"], check=True)
    ctypes.CDLL("libdriver.so")


def check_deployment(key: str, in_image: bool) -> None:
    """Raises an error unless the program has its packages and folders, and not the worker's key."""
    importlib.import_module("safetensors")  # no worker has it outside of the environment
    check_folders()
    if in_image:
        check_image()
    try:
        Path(key).read_bytes()
    except PermissionError:  # a missing file would prove nothing
        return
    raise RuntimeError(f"the program can read {key}")
