"""Reads a data set that ringleader imported, and draws the input of training steps: the same users,
windows and positives that ringleader uses, with different random numbers.
"""
import json, pathlib

import numpy as np
import pyarrow.parquet as parquet
from safetensors.numpy import load_file

DAY_MS = 24 * 60 * 60 * 1000
BUCKETS = 16  # batches whose windows are sorted by length together


class Dataset:
    """The sequences of all users as flat arrays. User u has the actions offset[u] .. offset[u+1]-1, in
    order of time."""

    def __init__(self, folder):
        folder = pathlib.Path(folder)
        self.meta = json.loads((folder / "dataset.json").read_text())
        self.vectors = load_file(folder / "item_vectors.safetensors")["vectors"].astype(np.float32)
        tables = [parquet.read_table(p) for p in sorted((folder / "sequences").glob("part-*.parquet"))]
        column = lambda name, dtype: np.concatenate([flat(t.column(name)) for t in tables]).astype(dtype)
        lengths = np.concatenate([np.concatenate([np.diff(c.offsets.to_numpy()) for c in t.column("item").chunks]) for t in tables])
        self.offset = np.concatenate([[0], np.cumsum(lengths)])
        self.item, self.time, self.action = column("item", np.int64), column("time_ms", np.int64), column("action", np.int64)
        self.surface = column("surface", np.int64) if self.meta["surfaces_vocabulary"] else None
        self.duration = column("duration", np.float32) if self.meta["durations"] else None

    def eligible(self, horizon_ms):
        """Returns the users that can be trained on, with the valid ends of their windows (exclusive). The
        number of users is the same as in ringleader, but the hold-out has other users. A window may end after
        the last of several equal times if a positive follows within the horizon and up to the cut."""
        positive, cut = np.array(self.meta["positive"]), self.meta["cut_ms"]
        users = []
        for u in np.random.default_rng(0).permutation(len(self.offset) - 1)[int(self.meta["holdout"] * (len(self.offset) - 1)) :]:
            lo = self.offset[u]
            times = self.time[lo : self.offset[u + 1]]
            times = times[: np.searchsorted(times, cut, "right")]
            wanted = lo + np.flatnonzero(positive[self.action[lo : lo + len(times)]])
            if len(wanted) == 0:
                continue
            last = np.append(times[1:] != times[:-1], True)
            reach = np.searchsorted(self.time[wanted], times + horizon_ms, "right") > np.searchsorted(self.time[wanted], times, "right")
            ends = lo + 1 + np.flatnonzero(last & reach)
            if len(ends):
                users.append((lo, ends, wanted))
        return users


def flat(column):
    return np.concatenate([chunk.flatten().to_numpy(zero_copy_only=False) for chunk in column.chunks])


class Windows:
    """Draws users without replacement, epoch by epoch, and a window for each."""

    def __init__(self, data, window, horizon_days, seed=1):
        self.data, self.window, self.horizon = data, window, int(horizon_days * DAY_MS)
        self.users, self.rng = data.eligible(self.horizon), np.random.default_rng(seed)
        self.queue = []

    def draw(self, count):
        """Returns a list of (first, end, positives): the actions of a window and the positives within its
        horizon, all as indices of actions."""
        while len(self.queue) < count:
            self.queue += self.rng.permutation(len(self.users)).tolist()
        drawn, self.queue = self.queue[:count], self.queue[count:]
        time, out = self.data.time, []
        for k in drawn:
            lo, ends, wanted = self.users[k]
            end = ends[self.rng.integers(len(ends))]
            first = max(lo, end - self.window)
            times = time[wanted]
            out.append((first, end, wanted[np.searchsorted(times, time[first], "right") : np.searchsorted(times, time[end - 1] + self.horizon, "right")]))
        return out

    def draw_alike(self, count, batches=BUCKETS):
        """Returns batches of windows of similar length, in random order."""
        windows = sorted(self.draw(count * batches), key=lambda w: w[1] - w[0])
        cut = [windows[i : i + count] for i in range(0, len(windows), count)]
        return [cut[i] for i in self.rng.permutation(batches)]

    def targets(self, windows, positions):
        """Returns random positions of each window that have a target, at most `positions`, with one random
        target each: the sampled dense all-action objective. The result has three rows: the number of the
        window, the position in it, and the index of the action."""
        time, rows = self.data.time, []
        for row, (first, end, wanted) in enumerate(windows):
            times, own = time[wanted], time[first:end]
            lo, hi = np.searchsorted(times, own, "right"), np.searchsorted(times, own + self.horizon, "right")
            at = np.flatnonzero(hi > lo)
            if len(at) > positions:
                at = self.rng.choice(at, positions, replace=False)
            chosen = wanted[lo[at] + (self.rng.random(len(at)) * (hi - lo)[at]).astype(np.int64)]
            rows.append(np.stack([np.full(len(at), row), at, chosen]))
        return np.concatenate(rows, axis=1)

    def bands(self, windows: list[tuple[int, int, np.ndarray]]) -> tuple[np.ndarray, np.ndarray, np.ndarray]:
        """Returns the targets of the exact objective: items (windows x positives), lo and hi (windows x
        positions). Position t of window w predicts items[w, lo[w, t] : hi[w, t]]. Padding repeats a
        window's last item, and has empty bands."""
        time = self.data.time
        items = np.empty((len(windows), max(len(wanted) for _, _, wanted in windows)), np.int64)
        lo, hi = np.zeros((2, len(windows), max(end - first for first, end, _ in windows)), np.int64)
        for row, (first, end, wanted) in enumerate(windows):
            items[row], items[row, : len(wanted)] = self.data.item[wanted[-1]], self.data.item[wanted]
            lo[row, : end - first] = np.searchsorted(time[wanted], time[first:end], "right")
            hi[row, : end - first] = np.searchsorted(time[wanted], time[first:end] + self.horizon, "right")
        return items, lo, hi

    def negatives(self, windows, in_batch, random):
        """Returns items: positives of random windows, and random items of the catalogue."""
        chosen = [p[self.rng.integers(len(p))] for p in (windows[i][2] for i in self.rng.integers(len(windows), size=in_batch))]
        return np.concatenate([self.data.item[np.array(chosen, np.int64)], self.rng.integers(self.data.meta["items"], size=random)])
