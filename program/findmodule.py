"""Prints the name and the file of the module that "python -m" would run. See module.go."""

import importlib.util
import json
import os
import pkgutil
import sys
from importlib.machinery import ModuleSpec


def find_child(package: ModuleSpec, name: str) -> ModuleSpec | None:
    """Unlike importlib.util.find_spec, it does not import the package."""
    portions: list[str] = []  # of a namespace package
    for folder in package.submodule_search_locations or ():
        finder = pkgutil.get_importer(folder)
        spec = finder.find_spec(name) if finder else None
        if spec and spec.loader:
            return spec
        if spec:
            portions += spec.submodule_search_locations or ()
    namespace = ModuleSpec(name, None)
    namespace.submodule_search_locations = portions
    return namespace if portions else None


def main(name: str) -> None:
    top, *parts = name.split(".")
    spec = importlib.util.find_spec(top) if top else None
    for part in parts:
        spec = spec and find_child(spec, part)
    if spec and spec.submodule_search_locations is not None:
        name += ".__main__"
        spec = find_child(spec, "__main__")
    if not spec or not spec.origin or not spec.origin.endswith(".py"):
        sys.exit(f"{sys.executable} has no Python file for {name}; expected a name as in lab.train")
    print(json.dumps({"name": name, "file": os.path.abspath(spec.origin)}))


main(sys.argv[1])
