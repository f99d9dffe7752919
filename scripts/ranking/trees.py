"""Scores the evaluated impressions of a data set with gradient-boosted trees (LightGBM).

  $(scripts/python-venv.sh scripts/ranking/requirements.txt) scripts/ranking/trees.py DATA trees.f32
  ringleader reproduce ranking ... --scores trees=trees.f32

The trees see the same hourly counters as the ranker, and counts over the user's last 100 actions
before the request: actions on the same item and on items of the same interest, and the time since
then. They also see the columns that were imported with --numbers and --categories. The script
prints the AUC of each label, over all impressions and within pages."""

import json
import sys
from pathlib import Path

import lightgbm
import numpy as np
import pyarrow as pa
import pyarrow.parquet as pq

PAST = 100
NEVER = 20.0  # stands for the log of the seconds since an action that there was not
HOUR_MS = 3_600_000
HALF_LIVES = (1, 24)  # hours


def read(paths: list[Path]) -> pa.Table:
    return pa.concat_tables([pq.read_table(path) for path in paths], promote_options="default")


def number(values: pa.ChunkedArray, known: list[str]) -> np.ndarray:
    numbers = {name: i for i, name in enumerate(known)}
    return np.array([numbers[name] for name in values.to_pylist()])


def sum_before(owner: np.ndarray, hour: np.ndarray, asked: np.ndarray, before: np.ndarray) -> np.ndarray:
    """Counts the events of each asked owner before an hour."""
    keys = np.sort((owner.astype(np.int64) << 32) + hour)
    first = asked.astype(np.int64) << 32
    return np.searchsorted(keys, first + before) - np.searchsorted(keys, first)


def fade(owner: np.ndarray, hour: np.ndarray, asked: np.ndarray, before: np.ndarray, half_life: float) -> np.ndarray:
    """Is sum_before with each event halved after every half-life."""
    counts, out = np.zeros(max(owner.max(), asked.max()) + 1), np.zeros(len(asked))
    events, questions = np.argsort(hour), np.argsort(before)
    hours = np.arange(before.min() - 20 * half_life, before.max() + 2)
    event_ends, question_ends = np.searchsorted(hour[events], hours), np.searchsorted(before[questions], hours)
    for k in range(len(hours) - 1):
        now = questions[question_ends[k]:question_ends[k + 1]]
        out[now] = counts[asked[now]]
        counts *= 0.5 ** (1 / half_life)
        np.add.at(counts, owner[events[event_ends[k]:event_ends[k + 1]]], 1)
    return out


def count_owner(shown: np.ndarray, hour: np.ndarray, labels: list[np.ndarray], actor: np.ndarray, acted: np.ndarray,
                weight: float) -> list[np.ndarray]:
    """Returns the counters of each impression's item, or of its user."""
    midnight = hour // 24 * 24
    positives, earlier = sum_before(actor, acted, shown, hour), sum_before(shown, hour, shown, midnight)
    columns = [positives, positives - sum_before(actor, acted, shown, midnight - 28 * 24), sum_before(shown, hour, shown, hour)]
    columns += [(sum_before(shown[has], hour[has], shown, midnight) + weight * has.mean()) / (earlier + weight) for has in labels]
    for half_life in HALF_LIVES:
        impressions, actions = fade(shown, hour, shown, hour, half_life), fade(actor, acted, shown, hour, half_life)
        columns += [impressions, actions, np.log1p(actions) - np.log1p(impressions * labels[0].mean())]
    return columns


def seconds_since(same: np.ndarray, age: np.ndarray) -> np.ndarray:
    """log(1 + seconds) since the newest of the marked actions, for each candidate."""
    return np.minimum(NEVER, np.log1p(np.where(same, age, np.inf).min(1, initial=np.inf)))


def match_past(past: dict[str, np.ndarray], time_ms: int, shown: np.ndarray, interest: np.ndarray, positive: np.ndarray) -> np.ndarray:
    end = np.searchsorted(past["time_ms"], time_ms)
    last = slice(max(0, end - PAST), end)
    item, liked = past["item"][last], positive[past["action"][last]]
    age = (time_ms - past["time_ms"][last]) / 1000
    own = item[None, :] == shown[:, None]
    alike = interest[item][None, :] == interest[shown][:, None]
    return np.column_stack([
        interest[shown], np.full(len(shown), len(item)),
        own.sum(1), (alike & liked).sum(1), (alike & ~liked).sum(1), (alike & liked)[:, -10:].sum(1),
        seconds_since(own, age), seconds_since(alike & liked, age), np.full(len(shown), np.log1p(age[-1]) if len(age) else NEVER),
    ])


def measure_auc(scores: np.ndarray, has: np.ndarray) -> float:
    others = np.sort(scores[~has])
    below = np.searchsorted(others, scores[has], "left") + np.searchsorted(others, scores[has], "right")
    return float(below.mean() / 2 / len(others))


def measure_page_auc(scores: np.ndarray, has: np.ndarray, user: np.ndarray, chunk: np.ndarray) -> float:
    """Averages over the pages of each user, and then over users, as the command evaluate does."""
    order = np.lexsort((chunk, user))
    by_user: dict[int, list[float]] = {}
    for page in np.split(order, np.flatnonzero((np.diff(user[order]) != 0) | (np.diff(chunk[order]) != 0)) + 1):
        if 0 < has[page].sum() < len(page):
            by_user.setdefault(user[page[0]], []).append(measure_auc(scores[page], has[page]))
    return float(np.mean([np.mean(areas) for areas in by_user.values()]))


def main(folder: Path, out: str) -> None:
    meta = json.loads((folder / "dataset.json").read_text())
    ranking, positive, tables = meta["ranking"], np.array(meta["positive"]), folder / "requests/tables"
    items = pq.read_table(tables / "items.parquet")
    _, interest = np.unique([x or "" for x in items["interest"].to_pylist()], return_inverse=True)
    users = read(sorted(tables.glob("sequences/part-*.parquet")) + sorted(tables.glob("visitors/sequences/part-*.parquet"))).to_pylist()
    pasts = [{c: np.array(s[c] or [], dtype=np.int64) for c in ("time_ms", "item", "action")} for s in users]
    table = read([folder / part["impressions"]["name"] for day in ranking["archive"]["days"] for part in day["parts"]])
    user = number(table["user"], [s["user"] for s in users])
    order = np.argsort(user, kind="stable")  # the order of the evaluation
    table, user = table.take(order), user[order]
    item, time_ms = number(table["item"], items["id"].to_pylist()), table["time_ms"].to_numpy()
    labels = [(table["labels"].to_numpy() >> bit & 1) == 1 for bit in range(len(ranking["labels_vocabulary"]))]

    actions = {c: np.concatenate([past[c] for past in pasts]) for c in ("time_ms", "item", "action")}
    liked = positive[actions["action"]]
    actor = np.repeat(np.arange(len(pasts)), [len(past["item"]) for past in pasts])[liked]
    hour, acted = time_ms // HOUR_MS, actions["time_ms"][liked] // HOUR_MS
    columns = count_owner(item, hour, labels, actions["item"][liked], acted, 20) + count_owner(user, hour, labels, actor, acted, 5)
    columns += [table[name].to_numpy() for name in table.column_names if name.startswith("number")]
    names = ["surface"] + [name for name in table.column_names if name.startswith("category")]
    categories = [np.unique([x or "" for x in table[name].to_pylist()], return_inverse=True)[1] for name in names]
    requests = np.split(np.arange(len(user)), np.flatnonzero((np.diff(user) != 0) | (np.diff(time_ms) != 0)) + 1)
    matches = np.concatenate([match_past(pasts[user[r[0]]], time_ms[r[0]], item[r], interest, positive) for r in requests])
    x = np.column_stack([*categories, *columns, matches])

    train = (time_ms >= ranking["start_ms"]) & (time_ms < ranking["cut_ms"])
    test = (time_ms >= ranking["cut_ms"]) & (time_ms < ranking["until_ms"])
    settings = {
        "objective": "binary", "learning_rate": 0.05, "num_leaves": 31, "min_data_in_leaf": 100, "feature_fraction": 0.7,
        "bagging_fraction": 0.8, "bagging_freq": 1, "lambda_l2": 5, "num_threads": 1, "verbose": -1, "seed": 0, "deterministic": True,
    }
    logits = []
    for name, has in zip(ranking["labels_vocabulary"], labels, strict=True):
        model = lightgbm.train(settings, lightgbm.Dataset(x[train], has[train], categorical_feature=list(range(len(names)))), 250)
        logits.append(np.asarray(model.predict(x[test], raw_score=True)))
        page_auc = measure_page_auc(logits[-1], has[test], user[test], table["chunk"].to_numpy()[test])
        print(f"{name}: trained on {train.sum()} impressions; AUC {measure_auc(logits[-1], has[test]):.3f}, within pages {page_auc:.3f}", flush=True)
    np.column_stack(logits).astype("<f4").tofile(out)


if __name__ == "__main__":
    main(Path(sys.argv[1]), sys.argv[2])
