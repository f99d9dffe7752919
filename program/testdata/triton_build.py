"""Builds, caches and loads an extension as triton/runtime/build.py of Triton 3.6 does."""

import importlib.util
import os
import pathlib
import subprocess
import sysconfig
import tempfile
from types import ModuleType

# Python adds an extension of this older kind to sys.modules, even if it is loaded by its path.
SOURCE = """#include <Python.h>
const char built_in[] = "FOLDER";
static struct PyModuleDef module = {PyModuleDef_HEAD_INIT, "NAME", NULL, -1};
PyMODINIT_FUNC PyInit_NAME(void) { return PyModule_Create(&module); }
"""


def build(name: str, folder: str) -> str:
    """Returns the path of an extension, whose bytes differ in each build."""
    path = pathlib.Path(folder, name + sysconfig.get_config_var("EXT_SUFFIX"))
    if not path.exists():
        path.parent.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory() as work:
            source = pathlib.Path(work, "main.c")
            source.write_text(SOURCE.replace("NAME", name).replace("FOLDER", work))
            include = "-I" + sysconfig.get_paths()["include"]
            subprocess.check_call(["gcc", source, include, "-shared", "-fPIC", "-o", f"{work}/out"])
            path.write_bytes(pathlib.Path(work, "out").read_bytes())
        path.with_name("kernel.json").write_text(work)
    return str(path)


def compile_module(name: str) -> ModuleType:
    cache = os.getenv("TRITON_CACHE_DIR") or os.environ["TRITON_HOME"] + "/.triton/cache"
    spec = importlib.util.spec_from_file_location(name, build(name, f"{cache}/XU5DT2AO"))
    assert spec
    assert spec.loader
    module = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    pathlib.Path(cache, "XU5DT2AO/kernel.json").read_text()
    return module
