"""Scores all items with the terms, from the files of ringleader embed.

docs/reference/terms.md explains the terms.
"""

import json
from collections import defaultdict
from pathlib import Path

import numpy as np
from numpy.typing import NDArray
from safetensors.numpy import load_file

HALF_LIFE_DAYS = 90
LEFT_OUT = 1000


def score_items(
    out: Path, user: NDArray[np.float32], history: list[tuple[int, float]], new_only: bool = False
) -> NDArray[np.float32]:
    """Returns a score for each row of items.parquet.

    out is the --out of embed, and user a vector from its files of users. history has the user's
    positive actions, each as its item's row and its age in days. new_only selects the weights for
    a list of items that the user has not had.
    """
    manifest = json.loads((out / "embeddings.json").read_text())
    weights = manifest["terms"]["new_only"] if new_only else manifest["terms"]
    items = load_file(out / manifest["generation"] / "items.safetensors")["vectors"]
    tables = load_file(out / manifest["generation"] / "terms.safetensors")
    scores: NDArray[np.float32] = items.astype(np.float32) @ user.astype(np.float32)
    scores += weights["trend"] * tables["trends"]

    decays: dict[int, list[float]] = defaultdict(list)
    for item, days in history:
        decays[item].append(2 ** (-days / HALF_LIFE_DAYS))

    rows = {item: row for row, item in enumerate(tables["next_items"])}
    for item, actions in decays.items():
        factor = weights["next"] * np.log1p(sum(actions))
        if item in rows:
            scores[tables["next_items"]] += factor * tables["next_weights"][rows[item]]
        else:
            scores[item] += factor * tables["next_repeat"][0]

    if "related" in weights:
        rows = {item: row for row, item in enumerate(tables["related_items"])}
        for item in decays.keys() & rows.keys():
            factor = weights["related"] * max(decays[item])
            scores[tables["related_items"]] += factor * tables["related_weights"][rows[item]]

    if weights["leave_out_history"]:
        scores[list(decays)] -= LEFT_OUT
    return scores
