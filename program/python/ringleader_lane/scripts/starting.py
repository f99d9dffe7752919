"""Runs a script as __main__, as "python FILE" or "python -m MODULE" would."""

from __future__ import annotations

import importlib
import importlib.util
import os
import sys
from collections.abc import Callable
from types import ModuleType
from typing import Any, NamedTuple

from ..core.errors import Refused
from ..core.mainfile import run_main
from ..core.seeds import seed_libraries


class Script(NamedTuple):
    file: str
    source: str
    module: str  # what.program.module


def prepare_script(script: Script, config: dict[str, Any]) -> Callable[[], None]:
    """Makes a new module __main__, and returns a function that runs the script in it."""
    arguments = config.get("args", [])
    if not isinstance(arguments, list) or not all(isinstance(word, str) for word in arguments):
        raise Refused(
            f'gets what.program.config.args {arguments!r}; want a list of texts, as in ["--lr", "0.1"]'
        )
    main = sys.modules["__main__"] = ModuleType("__main__")
    main.__file__ = script.file
    sys.argv = [script.file, *arguments]
    if script.module:
        main.__spec__ = importlib.util.spec_from_file_location(script.module, script.file)
        main.__package__ = script.module.rpartition(".")[0]
        search_as_module(script)
    else:
        sys.path.insert(0, os.path.dirname(script.file))

    def run_script() -> None:
        import numpy  # noqa: F401  for its seed

        # The same in each process: a random split must hold out the same examples in all.
        seed_libraries(config.get("seed", 0))
        if main.__package__:
            importlib.import_module(main.__package__)
        run_main(script.file, script.source, vars(main))

    return run_script


def search_as_module(script: Script) -> None:
    """Makes imports begin in the working directory, and not beside the script."""
    folder = os.path.dirname(script.file)
    root = os.path.normpath(folder + "/.." * script.module.count("."))
    others = [entry for entry in sys.path if entry != folder]
    # A worker may lack the PYTHONPATH or the editable install that has led to the package.
    sys.path[:] = dict.fromkeys([os.getcwd(), *others, root])
