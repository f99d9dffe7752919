"""Makes up a shop with a large catalogue: a year of actions, and a content vector for each item."""

import sys
from pathlib import Path

import numpy as np
import pyarrow as pa
import pyarrow.parquet as pq

SHELVES, DIM, ACTIONS_A_USER, ROWS_A_FILE = 1000, 256, 10, 50_000
BEGIN, YEAR = 1_735_689_600, 365 * 86_400


def write_log(folder: Path, items: int, users: int) -> None:
    """Shelves, and the items on each, are chosen by Zipf's law with the exponent 0.8. Four of five
    actions are on the user's two shelves."""
    random = np.random.default_rng(0)

    def draw_ranks(n: int, shape: int | tuple[int, int]) -> np.ndarray:
        weights = np.arange(1, n + 1) ** -0.8
        return random.choice(n, shape, p=weights / weights.sum())

    folder.mkdir(parents=True)
    for first in range(0, users, ROWS_A_FILE):
        count = min(ROWS_A_FILE, users - first)
        who = np.repeat(np.arange(count), random.geometric(1 / ACTIONS_A_USER, count))
        shelf = draw_ranks(SHELVES, (count, 2))[who, random.integers(2, size=len(who))]
        strays = random.random(len(who)) < 0.2
        shelf[strays] = random.integers(SHELVES, size=strays.sum())
        columns = {
            "user": first + who,
            "item": shelf + SHELVES * draw_ranks(items // SHELVES, len(who)),
            "time": BEGIN + random.integers(YEAR, size=len(who)),
        }
        pq.write_table(pa.table(columns), folder / f"{first:09}.parquet")


def write_vectors(folder: Path, items: int) -> None:
    """An item lies near its shelf. The numbers are exact in half precision."""
    random = np.random.default_rng(1)
    shelves = random.standard_normal((SHELVES, DIM), np.float32)
    folder.mkdir(parents=True)
    for first in range(0, items, ROWS_A_FILE):
        ids = np.arange(first, min(items, first + ROWS_A_FILE))
        noise = random.standard_normal((len(ids), DIM), np.float32)
        numbers = ((shelves[ids % SHELVES] + 0.7 * noise) / 20).astype(np.float16)
        vectors = pa.FixedSizeListArray.from_arrays(numbers.astype(np.float32).ravel(), DIM)
        table = pa.table({"id": ids, "vector": vectors})
        pq.write_table(table, folder / f"{first:09}.parquet", use_dictionary=False)


if __name__ == "__main__":
    write_log(Path("log"), items=int(sys.argv[1]), users=int(sys.argv[2]))
    write_vectors(Path("vectors"), items=int(sys.argv[1]))
