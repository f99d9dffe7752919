"""Writes a line for each launch, wait and copy of the strict device, and says who caused it."""

import ctypes
import os
import sys
from collections.abc import Callable
from types import FrameType

Callback = ctypes.CFUNCTYPE(None, ctypes.c_char_p, ctypes.c_int64, ctypes.c_char_p)

# What these packages do is the program's work, also if Ringleader calls them: the same calls are
# in a training loop without Ringleader.
LOOP = ("torch.optim.", "torch.autograd.")

# These only pass on what their caller wants.
LIBRARIES = {"torch", "strictdevice", *sys.stdlib_module_names}
LAUNCHER = "ringleader_lane.torch.fused"


def find_cause(frame: FrameType | None) -> tuple[str, str]:
    """Returns "ringleader" or "program", and the function that decides it: the innermost one."""
    while frame:
        module, function = frame.f_globals.get("__name__", ""), frame.f_code.co_name
        package = module.partition(".")[0]
        is_mode = function in ("__torch_function__", "__torch_dispatch__")
        passes_on = package in LIBRARIES or module == LAUNCHER or is_mode
        if f"{module}.".startswith(LOOP) or not passes_on:
            owner = "ringleader" if package == "ringleader_lane" else "program"
            return owner, f"{module}.{function}"
        frame = frame.f_back
    return "program", "backward"  # the thread of autograd has frames only in hooks


class Counts:
    """Appends each line at once, since several processes share the file, and are killed."""

    def __init__(self, path: str | None) -> None:
        self.path = path
        self.label = ""
        self.on_wait: Callable[[], None] = lambda: None
        self.callback = Callback(self.add_line)

    def mark(self, label: str) -> None:
        self.label = label

    def is_on(self) -> bool:
        return self.path is not None and self.label != "off"

    def add_line(self, what: bytes, amount: int, operator: bytes) -> None:
        if what == b"waits":
            self.on_wait()
        if self.path is None or not self.is_on():
            return
        owner, function = find_cause(sys._getframe().f_back)
        fields = self.label, owner, what.decode(), str(amount), function, operator.decode()
        lines = [fields]
        if what == b"down" and sys.modules["torch"]._C._current_graph_task_id() >= 0:
            lines.append((*fields[:2], "early", *fields[3:]))
        file = os.open(self.path, os.O_WRONLY | os.O_APPEND | os.O_CREAT, 0o644)
        os.write(file, "".join("\t".join(line) + "\n" for line in lines).encode())
        os.close(file)
