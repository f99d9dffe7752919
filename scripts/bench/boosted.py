"""A rival of the learned score: LightGBM's LambdaRank on counts, with candidates from simple lists.

    python scripts/bench/boosted.py DATA    # with the packages of scripts/ranking/requirements.txt

Like the learned score, it counts all users, learns from the training users' targets, and reads no
action after the cut. It prints Recall@10 for the users and targets of `ringleader evaluate`.
"""

import json
import sys
import time
from pathlib import Path
from typing import Any

import lightgbm
import numpy as np
from numpy.typing import NDArray
from pyarrow import compute, parquet
from scipy import sparse

Array = NDArray[Any]
HALF_LIVES = [1, 4, 16, 64, 256, 1024, 4096, np.inf]  # hours
WINDOWS_BACK = [0.5, 1, 1.5, 2, 2.5, 3]
MOMENT_USERS, RELATED, NEW_A_LIST, OWN, NEGATIVE_SHARE, TREES = 600, 2000, 30, 70, 0.4, 100
SETTINGS = {
    "objective": "lambdarank",
    "lambdarank_truncation_level": 15,
    "learning_rate": 0.08,
    "min_data_in_leaf": 100,
    "feature_fraction": 0.5,
    "lambda_l2": 10,
    "max_bin": 63,
    "force_col_wise": True,
    "num_threads": 1,
    "verbose": -1,
}


class Log:
    """The actions of a data set, by user and time. Times are hours after the cut."""

    def __init__(self, folder: Path) -> None:
        meta = json.loads((folder / "dataset.json").read_text())
        table = parquet.read_table(sorted(map(str, folder.glob("sequences/*.parquet"))))
        self.item, times, actions = (
            compute.list_flatten(table[name]).to_numpy() for name in ("item", "time_ms", "action")
        )
        self.users, self.items, self.heldout = meta["users"], meta["items"], meta["heldout_users"]
        lengths = compute.list_value_length(table["item"]).to_numpy()
        self.user = np.repeat(np.arange(self.users), lengths)
        self.hours, self.window = (times - meta["cut_ms"]) / 3.6e6, 24 * meta["eval_days"]
        self.positive = np.array(meta["positive"])[actions]

    def find_targets(self, now: float, until: float, history: int) -> dict[int, Array]:
        """Returns the positives between two times, of the users with enough earlier actions."""
        enough = np.bincount(self.user[self.hours <= now], minlength=self.users) >= history
        chosen = self.positive & (self.hours > now) & (self.hours <= until) & enough[self.user]
        users, starts = np.unique(self.user[chosen], return_index=True)
        return dict(zip(users.tolist(), np.split(self.item[chosen], starts)[1:], strict=True))


def find_highest(values: Array, count: int) -> Array:
    return np.argpartition(-values, min(count, len(values) - 1))[:count]


class Moment:
    """The counts of a log up to a time."""

    def __init__(self, log: Log, now: float) -> None:
        past = log.hours <= now
        age, positive = now - log.hours[past], log.positive[past]
        pairs, first, pair = np.unique(
            log.user[past] * log.items + log.item[past], return_index=True, return_inverse=True
        )
        user, self.item = np.divmod(pairs, log.items)
        self.starts = np.searchsorted(user, np.arange(log.users + 1))
        counts = [
            np.bincount(pair, positive * np.exp2(-np.minimum(age / h, 60))) for h in HALF_LIVES
        ]
        counts += [np.bincount(pair, ~positive), np.maximum(counts[-1] - 1, 0)]
        last, born = age[first], np.zeros(log.items)
        np.minimum.at(last, pair, age)
        np.maximum.at(born, self.item, age[first])
        self.own = np.column_stack([*counts, age[first], last])
        logs = np.log1p(np.column_stack([np.bincount(self.item, x, log.items) for x in counts]))
        shares, growth = (logs - logs.max(0))[:, :7], np.diff(logs[:, :8])
        self.items = np.column_stack([logs, shares, growth, logs[:, 8:] - logs[:, 7:8], born])
        scale = min(6, int(np.searchsorted(HALF_LIVES, log.window)))
        self.related = find_highest(logs[:, scale + 1], RELATED)
        self.popular = logs[self.related][:, np.maximum(0, [scale - 3, scale - 1, scale + 1])].T
        self.memories = np.array([[90 * 24], [log.window / 2]])
        chosen = (np.minimum(counts[7], 1), (user, self.item))
        self.fit_matrices(sparse.csc_array(chosen, (log.users, log.items))[:, self.related])
        self.column = np.full(log.items, -1)
        self.column[self.related] = np.arange(len(self.related))

    def fit_matrices(self, chosen: Any) -> None:
        """Fits EASE and the cosines. A last row and column of zeros stands for all other items."""
        gram = (chosen.T @ chosen).toarray()
        inverse = np.linalg.inv(gram + 400 * np.eye(len(gram)))
        lengths = np.sqrt(np.maximum(gram.diagonal(), 1))
        self.matrices = []
        for matrix in -inverse / inverse.diagonal(), gram / np.outer(lengths, lengths):
            np.fill_diagonal(matrix, 0)
            self.matrices.append(np.pad(matrix, (0, 1)).astype(np.float32))

    def describe(self, user: int) -> tuple[Array, Array, Array]:
        """Returns a user's candidates, their features, and the items of the history."""
        rows = slice(self.starts[user], self.starts[user + 1])
        had, own = self.item[rows], self.own[rows]
        since = own[:, -1] - own[:, -1].min()
        weights = np.exp2(-np.minimum(since / self.memories, 40)) * (own[:, 7] > 0)
        weights[1] /= weights[1].sum() + 1e-30
        near = np.vstack([weights.astype(np.float32) @ m[self.column[had]] for m in self.matrices])
        lists = np.where(
            np.isin(self.related, had), -np.inf, np.vstack([near[:, :-1], self.popular])
        )
        new = np.setdiff1d([self.related[find_highest(x, NEW_A_LIST)] for x in lists], had)
        again = find_highest(np.log1p(own[:, 5:7]).sum(1) + 0.02 * self.items[had, 5], OWN)
        items = np.append(had[again], new)
        columns = [
            self.items[items],
            np.pad(own[again], ((0, len(new)), (0, 0)), constant_values=-1),
            np.tile([*own[:, :10].sum(0), own[:, -1].min(), len(had)], (len(items), 1)),
            near.T[self.column[items]],
            near.T[self.column[items]] / (near.max(1) + 1e-9),
        ]
        return items, np.hstack(columns, dtype=np.float32), had


def train(log: Log) -> lightgbm.Booster:
    random, rows, labels = np.random.default_rng(1), [], []
    for now in -log.window * np.array(WINDOWS_BACK):
        targets = log.find_targets(now, min(0, now + log.window), history=3)
        if not (users := [user for user in targets if user >= log.heldout]):
            continue
        moment = Moment(log, now)
        for user in random.permutation(users)[:MOMENT_USERS]:
            items, features, _ = moment.describe(user)
            if (hits := np.isin(items, targets[user])).any():
                kept = hits | (random.random(len(hits)) < NEGATIVE_SHARE)
                rows.append(features[kept])
                labels.append(hits[kept])
    examples = lightgbm.Dataset(np.vstack(rows), np.hstack(labels), group=list(map(len, rows)))
    return lightgbm.train(SETTINGS, examples, TREES)


def measure(folder: Path) -> dict[str, Any]:
    """Returns figures with the names of `ringleader evaluate --json`."""
    log, began = Log(folder), time.process_time()
    model, moment = train(log), Moment(log, 0)
    seconds, recalls, new_recalls = time.process_time() - began, [], []
    for user, targets in log.find_targets(0, log.window, history=5).items():
        if user >= log.heldout:
            break
        items, features, had = moment.describe(user)
        ranked = items[np.argsort(-np.asarray(model.predict(features, num_threads=1)))]
        recalls.append(np.isin(targets, ranked[:10]).mean())
        if len(new := targets[~np.isin(targets, had)]):
            new_recalls.append(np.isin(new, ranked[~np.isin(ranked, had)][:10]).mean())
    return {
        "recall_at_10": np.mean(recalls),
        "users": len(recalls),
        "new_only": {"recall_at_10": np.mean(new_recalls), "users": len(new_recalls)},
        "features": model.num_feature(),
        "fit_cpu_seconds": seconds,
    }


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    print(json.dumps(measure(Path(sys.argv[1]))))
