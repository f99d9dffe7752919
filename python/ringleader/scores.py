"""The learned score of `ringleader serve`, computed with NumPy from the files of `ringleader embed`.

score = LearnedScore("vectors")
scores = score.score_items(user_vector, [(item_row, time_ms, is_positive), ...])
"""

import json
import os
import warnings
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path

import numpy as np
from numpy.typing import ArrayLike, NDArray
from safetensors.numpy import load_file

__all__ = ["Action", "LearnedScore", "Query"]

Action = tuple[int, int, bool]
"""An item's row in items.parquet, the time in Unix milliseconds, and whether it is a positive."""

_Floats = NDArray[np.float64]
_VERSION = 1
_HOUR_MS = 3_600_000
_HALF_LIVES = np.array([1, 4, 16, 64, 256, 1024, 4096, np.inf])  # hours
_MAX_AGE = 16384
_OWN, _ITEM, _USER = slice(0, 12), slice(12, 23), slice(23, 34)
_POSITIVES, _LAST_AGE = 7, 9  # columns of an own item's counts
_LEFT_OUT = 1000


@dataclass(frozen=True)
class Query:
    """An item's score is its row of `LearnedScore.vectors` times `vector`, plus its bonus."""

    vector: NDArray[np.float32]
    items: NDArray[np.int64]
    """The ascending rows of the items that have a bonus."""
    bonuses: _Floats


class LearnedScore:
    """The learned score in a local `--out` folder of `embed`, or in one of its generations."""

    def __init__(self, folder: str | os.PathLike[str]) -> None:
        manifest = json.loads((Path(folder) / "embeddings.json").read_text(encoding="utf-8"))
        if "score" not in manifest:
            raise ValueError(
                f"{folder} has no learned score; want the files of ringleader embed 0.9 or later, without --towers-only, for a data set that is split by time"
            )
        self._summary = manifest["score"]
        if (version := self._summary["version"]) != _VERSION:
            raise ValueError(f"{folder} has version {version} of the score; want {_VERSION}")
        generation = Path(folder) / manifest["generation"]
        self.folder: Path = generation if generation.is_dir() else Path(folder)
        """The generation, which also has the users' vectors and the items' ids."""
        self._tensors = load_file(self.folder / "score.safetensors")
        items = self._normalize(self._tensors["item_features"], _ITEM)
        trends = self._apply("trend_linear", items) + self._run("trend", items)
        embeddings = load_file(self.folder / "items.safetensors")["vectors"]
        self._dim = embeddings.shape[1]
        self.vectors: NDArray[np.float32] = np.hstack([embeddings, trends.astype(np.float32)])
        """Each item's embedding, followed by four columns for its popularity."""

    def score_items(
        self, user: ArrayLike | None, history: Iterable[Action], *, new_only: bool = False
    ) -> _Floats:
        """Returns the score of every item, for a user's vector and all of the user's actions.

        `new_only` is the server's `skip_seen`: the items of the history get -inf. Without a history,
        the result is the items' recent popularity, and `user` may be None.
        """
        query = self.build_query(user, history, new_only=new_only)
        scores = (self.vectors @ query.vector).astype(np.float64)
        scores[query.items] += query.bonuses
        return scores

    def build_query(
        self, user: ArrayLike | None, history: Iterable[Action], *, new_only: bool = False
    ) -> Query:
        """Returns the parts of `score_items`, for an index over `vectors`."""
        actions = self._read_actions(history)
        if not len(actions):
            warnings.warn("no history: the score falls back to recent popularity", stacklevel=2)
            popular = self._tensors["popular"].astype(np.float64)
            return Query(np.zeros_like(self.vectors[0]), np.arange(len(popular)), popular)
        vector = np.asarray(user, np.float64)
        if vector.shape != (self._dim,) or not np.isfinite(vector).all():
            raise ValueError(f"user of shape {vector.shape}: want {self._dim} finite numbers")
        had, own, total = _count_history(actions, self._summary["at_ms"])
        features = self._normalize(np.log1p(total), _USER)
        gates = self._run("gate", features).reshape(2, 6)[int(new_only)]
        related = self._tensors["related_items"]
        items = np.union1d(related, had)
        bonuses = np.zeros(len(items))
        bonuses[np.searchsorted(items, related)] = gates[4:] @ self._relate(had, own)
        bonuses[np.searchsorted(items, had)] += (
            -np.inf if new_only else self._score_own(had, own, features)
        )
        weight = self._summary["towers_new_only" if new_only else "towers"]
        return Query(np.append(weight * vector, gates[:4]).astype(np.float32), items, bonuses)

    def _read_actions(self, history: Iterable[Action]) -> NDArray[np.int64]:
        """Returns the actions as rows, the newest first."""
        rows = list(history)
        for action in rows:
            if len(action) != 3 or not 0 <= action[0] < len(self.vectors):
                raise ValueError(
                    f"history has {action}: want (item row from 0 to {len(self.vectors) - 1}, time in milliseconds, is positive)"
                )
        actions = np.array(rows, np.int64).reshape(-1, 3)
        return actions[np.argsort(-actions[:, 1])]

    def _score_own(self, had: NDArray[np.int64], own: _Floats, user: _Floats) -> _Floats:
        if self._summary["leave_out_history"]:
            return np.full(len(had), -_LEFT_OUT, np.float64)
        items = self._normalize(self._tensors["item_features"][had], _ITEM)
        inputs = [self._normalize(np.log1p(own), _OWN), items, np.tile(user, (len(had), 1))]
        return 3 * self._run("own", np.hstack(inputs))[:, 0]

    def _relate(self, had: NDArray[np.int64], own: _Floats) -> _Floats:
        """Returns how much the history speaks for each related item, by EASE and by cosines."""
        weights = np.exp2(-own[:, _LAST_AGE] / (24 * 90)) * (own[:, _POSITIVES] > 0)
        _, mine, rows = np.intersect1d(had, self._tensors["related_items"], return_indices=True)
        sums = np.tensordot(weights[mine], self._tensors["related_weights"][rows], 1)
        sums[1] /= weights.sum() + 1e-6
        return np.asarray(np.arcsinh(20 * sums), np.float64)

    def _normalize(self, features: _Floats, kind: slice) -> _Floats:
        low, high, mean = (self._tensors[name][kind] for name in ("lows", "highs", "means"))
        return np.asarray((np.clip(features, low, high) - mean) / 2, np.float64)

    def _apply(self, layer: str, x: _Floats) -> _Floats:
        weights = self._tensors[layer]
        return np.asarray(x @ weights[:, :-1].T + weights[:, -1], np.float64)

    def _run(self, perceptron: str, x: _Floats) -> _Floats:
        x = self._apply(f"{perceptron}_hidden", x)
        return self._apply(f"{perceptron}_output", x * (1 + x / np.sqrt(1 + x * x)) / 2)


def _count_history(
    actions: NDArray[np.int64], at_ms: int
) -> tuple[NDArray[np.int64], _Floats, _Floats]:
    """Returns the distinct items, the counts of each, and those of the user."""
    items, times, positive = actions[:, 0], actions[:, 1], actions[:, 2] != 0
    hours = (max(at_ms, times[0]) - times) / _HOUR_MS
    ages = np.minimum(hours, _MAX_AGE)
    visits = np.append(0, np.cumsum(-np.diff(times) >= _HOUR_MS))
    had, newest, rows = np.unique(items, return_index=True, return_inverse=True)
    counts, first_ages = np.zeros((len(had), len(_HALF_LIVES))), np.zeros(len(had))
    np.add.at(counts, rows[positive], np.exp2(-hours[positive, None] / _HALF_LIVES))
    np.maximum.at(first_ages, rows, ages)
    others = np.bincount(rows[~positive], minlength=len(had))
    own = np.column_stack([counts, others, ages[newest], visits[newest], first_ages])
    return had, own, np.append(counts.sum(0), [ages[0], len(had), visits[-1] + 1])
