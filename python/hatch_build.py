"""Compiles the binary when pip or uv builds the wheel.

That wheel needs no CUDA toolkit, so it has no kernels for GPUs, and it loads oneDNN from the machine
that has built it. scripts/wheel.sh names a binary with kernels, and adds the libraries.
"""

import os
import re
import subprocess
import sysconfig
import tempfile
from pathlib import Path
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface

ROOT = Path(__file__).resolve().parent.parent


def read_version() -> str:
    """Returns the number, and after a plus the commit, so that pip replaces another build."""
    number = (ROOT / "cmd/ringleader/VERSION").read_text().strip()
    if not (ROOT / ".git").exists():
        return number
    describe = ["git", "describe", "--tags", "--always", "--dirty"]
    commit = subprocess.check_output(describe, cwd=ROOT, text=True).strip().removeprefix("v")
    if re.fullmatch(re.escape(number) + r"(\.\d+)*(-?(a|b|rc)\.?\d+)?", commit):
        return commit  # the tag of a release, such as v0.11.0
    return number + "+" + re.sub(r"[^0-9A-Za-z]+", ".", commit)


class BinaryHook(BuildHookInterface):
    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        self.folder = tempfile.TemporaryDirectory()
        built = os.environ.get("RINGLEADER_WHEEL_BINARY")
        if not built and subprocess.run(["make", "build"], cwd=ROOT, check=False).returncode:
            raise SystemExit("make has failed; docs/guides/cluster/install.md lists what it needs")
        if version == "editable":
            return  # the package finds bin/ringleader of the clone
        binary = Path(self.folder.name, "ringleader")
        tool = os.environ.get("RINGLEADER_WHEEL_STRIP", "strip")
        strip = [tool, "--strip-unneeded", "-o", str(binary), built or "bin/ringleader"]
        subprocess.run(strip, cwd=ROOT, check=True)
        build_data["force_include"][str(binary)] = "ringleader/bin/ringleader"
        build_data["pure_python"] = False
        platform = os.environ.get("RINGLEADER_WHEEL_PLATFORM", sysconfig.get_platform())
        build_data["tag"] = "py3-none-" + re.sub(r"[-.]", "_", platform)

    def finalize(self, version: str, build_data: dict[str, Any], artifact_path: str) -> None:
        self.folder.cleanup()
