"""Prints the type of the request that each method of Opener and Lane takes, as JSON.

The argument is the folder that has the package ringleader_lane.
"""

from __future__ import annotations

import importlib
import inspect
import json
import sys
import types
import typing
from typing import Any


def describe(hint: Any) -> dict[str, Any]:
    origin, arguments = typing.get_origin(hint), typing.get_args(hint)
    if origin in (typing.Union, types.UnionType):
        (only,) = (argument for argument in arguments if argument is not types.NoneType)
        return describe(only)
    if origin in (list, dict):
        return {"kind": origin.__name__, "element": describe(arguments[-1])}
    if typing.is_typeddict(hint):
        fields = {name: describe(field) for name, field in typing.get_type_hints(hint).items()}
        return {"kind": "TypedDict", "fields": fields, "required": list(hint.__required_keys__)}
    return {"kind": "any" if hint is Any else hint.__name__}


def main() -> None:
    sys.path.insert(0, sys.argv[1])
    opener = importlib.import_module("ringleader_lane.server.processes").Opener
    lane = importlib.import_module("ringleader_lane.server.lane").Lane
    requests = {}
    for name, method in [*vars(opener).items(), *inspect.getmembers(lane)]:
        if inspect.isfunction(method) and not name.startswith("_"):
            parameters = list(inspect.signature(method).parameters)
            if len(parameters) > 1:  # beside self
                requests[name] = describe(typing.get_type_hints(method)[parameters[1]])
    json.dump(requests, sys.stdout)


if __name__ == "__main__":
    main()
