"""The learned score of `ringleader serve`, computed with NumPy from the files of `ringleader embed`.

score = LearnedScore("vectors")
scores = score.score_items(user_vector, [(item_row, time_ms, "purchase"), ...])
"""

import json
import os
import re
import time
import warnings
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path
from typing import Any, NamedTuple

import numpy as np
from numpy.typing import ArrayLike, NDArray
from safetensors.numpy import load_file

__all__ = ["Action", "LearnedScore", "Query"]

Action = tuple[int, int, bool | str]
"""An item's row in items.parquet, the time in Unix milliseconds, and the action's type.

In place of a type, True means the commonest positive type, and False the commonest other one.
"""

_Floats = NDArray[np.float64]
_Ints = NDArray[np.int64]
_VERSIONS = 1, 2
_HOUR_MS = 3_600_000
_HALF_LIVES = np.array([1, 4, 16, 64, 256, 1024, 4096, np.inf])  # hours
_MAX_AGE = 16384
_OWN, _ITEM, _USER = slice(0, 12), slice(12, 23), slice(23, 34)
_POSITIVES, _LAST_AGE = 7, 9  # columns of an own item's counts
_LEFT_OUT = 1000
_ROW, _TIME, _IS_POSITIVE, _IS_CORE, _SLOT = range(5)  # columns of a history
_NO_SLOT = -1
_MARK_HALF_LIVES = np.array([4, 64, 1024, np.inf])  # hours


class _Type(NamedTuple):
    """How the score counts an action type: the last columns of a history."""

    is_positive: bool
    is_core: bool
    slot: int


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
        if (version := self._summary["version"]) not in _VERSIONS:
            raise ValueError(f"{folder} has version {version} of the score; want 1 or 2")
        generation = Path(folder) / manifest["generation"]
        self.folder: Path = generation if generation.is_dir() else Path(folder)
        """The generation, which also has the users' vectors and the items' ids."""
        self._tensors = load_file(self.folder / "score.safetensors")
        self._types = _describe_types(manifest["actions_vocabulary"], self._summary)
        self._retired = self._tensors.get("retired_items", np.zeros(0, np.int64))
        if version == 1:
            items = self._normalize(self._tensors["item_features"], _ITEM)
            trends = self._apply("trend_linear", items) + self._run("trend", items)
        else:
            trends = self._tensors["trends"]
        embeddings = load_file(self.folder / "items.safetensors")["vectors"]
        self._dim = embeddings.shape[1]
        self.vectors: NDArray[np.float32] = np.hstack([embeddings, trends.astype(np.float32)])
        """Each item's embedding, followed by four columns for its popularity."""
        if "mix" in self._summary:
            self._adjust_untouched()

    def _adjust_untouched(self) -> None:
        """Gives the towers more weight for items without any action, by stretching their vectors."""
        mix = self._summary["mix"]
        untouched = self._tensors["chances"] > 0
        embeddings = self.vectors[untouched, : self._dim]
        mean_user = np.array(mix["mean_user"], np.float32)
        along = np.outer(embeddings @ mean_user, mean_user) / max(mean_user @ mean_user, 1e-12)
        self.vectors[untouched, : self._dim] = along + mix["untouched_gain"] * (embeddings - along)
        self.vectors[untouched, -1] += mix["untouched_level"]

    def score_items(
        self, user: ArrayLike | None, history: Iterable[Action], *, new_only: bool = False
    ) -> _Floats:
        """Returns the score of every item, for a user's vector and all of the user's actions.

        `new_only` is the server's `skip_seen`: the items of the history get -inf, as retired items
        always do. Without a history, the result is the items' recent popularity, and `user` may be
        None.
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
            popular[self._retired] = -np.inf
            return Query(np.zeros_like(self.vectors[0]), np.arange(len(popular)), popular)
        vector = np.asarray(user, np.float64)
        if vector.shape != (self._dim,) or not np.isfinite(vector).all():
            raise ValueError(f"user of shape {vector.shape}: want {self._dim} finite numbers")

        at_ms = max(self._summary["at_ms"], actions[0, _TIME])
        had, own, total = _count_history(actions[actions[:, _IS_CORE] != 0], at_ms)
        features = self._normalize(np.log1p(total), _USER)
        towers = self._weigh_towers(vector, new_only)
        counts_weight, related_weight = self._weigh_counts(new_only)
        gates = self._run("gate", features).reshape(2, 6)[int(new_only)]
        gates[:4] *= counts_weight
        gates[4:] *= related_weight
        if "types" in self._summary:
            gates[3] = 1  # this trend only places the items without actions

        related = self._tensors["related_items"]
        seen = np.unique(actions[:, _ROW])
        items = np.unique(np.concatenate([related, seen, self._retired]))
        bonuses = np.zeros(len(items))
        bonuses[np.searchsorted(items, related)] = gates[4:] @ self._relate(had, own)
        if new_only:
            bonuses[np.searchsorted(items, seen)] = -np.inf
        elif self._summary["leave_out_history"]:
            bonuses[np.searchsorted(items, seen)] -= _LEFT_OUT
        else:
            repeats = self._score_slots(actions, seen, at_ms)
            repeats[np.searchsorted(seen, had)] += self._score_own(had, own, features)
            bonuses[np.searchsorted(items, seen)] += counts_weight * repeats
        bonuses[np.searchsorted(items, self._retired)] = -np.inf
        return Query(np.append(towers, gates[:4]).astype(np.float32), items, bonuses)

    def _weigh_counts(self, new_only: bool) -> tuple[float, float]:
        """Returns the weight of the trends and repeats, and that of the related items."""
        mix = self._summary.get("mix")
        if mix is None:
            return 1, 1
        related = mix.get("related", mix["counts"])
        return mix["counts"][int(new_only)], related[int(new_only)]

    def _weigh_towers(self, user: _Floats, new_only: bool) -> _Floats:
        """Returns the vector that multiplies the embeddings."""
        personal: float = self._summary["towers_new_only" if new_only else "towers"]
        mix = self._summary.get("mix")
        if mix is None:
            return personal * user
        mean_user: _Floats = np.array(mix["mean_user"])
        common: float = mix["common"][int(new_only)]
        return personal * (user - mean_user) + common * mean_user

    def _read_actions(self, history: Iterable[Action]) -> _Ints:
        """Returns the actions as rows, the newest first."""
        rows = []
        for action in history:
            if len(action) != 3 or not 0 <= action[0] < len(self.vectors):
                raise ValueError(
                    f"history has {action}: want (item row from 0 to {len(self.vectors) - 1}, time in milliseconds, action type or is positive)"
                )
            rows.append((action[0], action[1], *self._find_type(action[2])))
        actions = np.array(rows, np.int64).reshape(-1, 5)
        _check_times(actions[:, _TIME], self._summary["at_ms"])
        return actions[np.argsort(-actions[:, _TIME])]

    def _find_type(self, action: bool | str) -> _Type:
        if not isinstance(action, str):
            if action not in (0, 1) and str(int(action)) in self._types:
                warnings.warn(
                    f"history has the number {action}, which counts as True: want a string for the action type of that name",
                    stacklevel=4,
                )
            return self._types[int(action) != 0]
        if action in self._types:
            return self._types[action]
        if action != action.strip():
            return self._find_type(action.strip())
        names = [name for name in self._types if isinstance(name, str)]
        for name in sorted(names):
            is_same = _fold_type(name) == _fold_type(action) and len(name + action) > 2
            if is_same and self._types[name].is_positive:
                return self._types[name]
        if action in ("0", "1"):  # whether it is a positive, as a CSV file has it
            return self._types[action == "1"]
        raise ValueError(f"history has the action type {action!r}: want one of {names}")

    def _score_slots(self, actions: _Ints, seen: _Ints, at_ms: int) -> _Floats:
        """Returns what the types of the user's actions add to each item of the history."""
        scores = np.zeros(len(seen))
        effective = actions[(actions[:, _IS_CORE] != 0) | (actions[:, _SLOT] != _NO_SLOT)]
        newest_ms = np.full(len(seen), np.iinfo(np.int64).min)
        np.maximum.at(newest_ms, np.searchsorted(seen, effective[:, _ROW]), effective[:, _TIME])
        for slot, weights in enumerate(self._tensors.get("own_slots", ())):
            some = actions[actions[:, _SLOT] == slot]
            items, newest, counts = np.unique(some[:, _ROW], return_index=True, return_counts=True)
            places = np.searchsorted(seen, items)
            times = some[newest, _TIME]
            decays = np.exp2(-(at_ms - times[:, None]) / _HOUR_MS / _MARK_HALF_LIVES)
            features = np.column_stack([np.log(counts), times == newest_ms[places], decays])
            scores[places] += 3 * features @ weights
        return scores

    def _score_own(self, had: NDArray[np.int64], own: _Floats, user: _Floats) -> _Floats:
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


def _describe_types(names: list[str], summary: dict[str, Any]) -> dict[bool | str, _Type]:
    """Returns each action type by its name, and the two types that True and False stand for."""
    table = summary.get("types")
    types: dict[bool | str, _Type] = {}
    for number, (name, is_positive) in enumerate(zip(names, summary["positive"], strict=True)):
        if table is None:  # version 1
            types[name] = _Type(is_positive, True, _NO_SLOT)
        else:
            types[name] = _Type(is_positive, table["core"][number], table["slots"][number])
    types[True] = _Type(True, True, _NO_SLOT)
    types[False] = _Type(False, table is None, _NO_SLOT)
    if table is not None and table["commonest_other"] >= 0:
        types[False] = types[names[table["commonest_other"]]]
    return types


def _fold_type(name: str) -> str:
    """Removes what the import and the server ignore in a positive type: BUY is buy, 5.0 is 5."""
    return re.sub(r"^(-?\d+)\.0+$", r"\1", name).lower()


def _check_times(times: _Ints, at_ms: int) -> None:
    """Warns about times that the server would refuse in a request."""
    tomorrow = max(at_ms, time.time() * 1000) + 24 * _HOUR_MS
    is_wrong = times > tomorrow
    if at_ms > 10**11:  # a log before 1973 has its own clock, which may begin at 0
        is_wrong |= times < at_ms // 100
    if is_wrong.any():
        warnings.warn(
            f"history has the time {times[is_wrong][0]}, and the score is as of {at_ms}: want milliseconds since 1970, not seconds, microseconds or nanoseconds",
            stacklevel=4,
        )


def _count_history(
    actions: NDArray[np.int64], at_ms: int
) -> tuple[NDArray[np.int64], _Floats, _Floats]:
    """Returns the distinct items, the counts of each, and those of the user."""
    if not len(actions):
        return actions[:, _ROW], np.zeros((0, _OWN.stop)), np.zeros(_USER.stop - _USER.start)
    items, times, positive = actions[:, 0], actions[:, 1], actions[:, 2] != 0
    hours = (at_ms - times) / _HOUR_MS
    ages = np.minimum(hours, _MAX_AGE)
    visits = np.append(0, np.cumsum(-np.diff(times) >= _HOUR_MS))
    had, newest, rows = np.unique(items, return_index=True, return_inverse=True)
    counts, first_ages = np.zeros((len(had), len(_HALF_LIVES))), np.zeros(len(had))
    np.add.at(counts, rows[positive], np.exp2(-hours[positive, None] / _HALF_LIVES))
    np.maximum.at(first_ages, rows, ages)
    others = np.bincount(rows[~positive], minlength=len(had))
    own = np.column_stack([counts, others, ages[newest], visits[newest], first_ages])
    return had, own, np.append(counts.sum(0), [ages[0], len(had), visits[-1] + 1])
