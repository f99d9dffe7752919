"""Reads config.json of an export: see app/recommend/exportpinnerformer.go."""

import json
from pathlib import Path
from typing import Any

from ringleader._command import StrPath

VERSION = 1
OPTIONS = {
    *("preset", "layers", "width", "heads", "ffn", "dim", "window", "action_dim", "surface_dim"),
    *("item_hidden", "item_ids", "dropout", "temperature", "init", "drop_features"),
}


def read_config(dir: StrPath) -> dict[str, Any]:
    """Refuses what a later version has added, since ignoring it would give other embeddings."""
    file = Path(dir, "config.json")
    if not file.is_file():
        raise FileNotFoundError(
            f"{file} does not exist; want a directory of "
            "`ringleader checkpoint export RUN --dir DIR --data DATA`"
        )
    config: dict[str, Any] = json.loads(file.read_bytes())
    if config.get("version") != VERSION:
        raise ValueError(f"{file} has the version {config.get('version')!r}; want {VERSION}")
    if unknown := config["model"].keys() - OPTIONS:
        raise ValueError(f"{file} has what.model.{min(unknown)}; want a newer package for that")
    return config
