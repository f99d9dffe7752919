"""Predicts clicks with large tables, from a stream of Parquet files.

`python clicks.py` writes a made-up log into the folder clicks beside this file.
"""

import sys
from pathlib import Path

import numpy as np
import pyarrow as pa
import pyarrow.parquet as pq
import torch
from torch import nn

IDS, NUMBERS = ["user", "item", "page"], ["price", "position"]


def list_days(config):
    return sorted((Path(__file__).parent / config["folder"]).glob("*.parquet"))


def dataset(config):  # a part is a row group; the last day is held out
    days = list_days(config)[:-1]
    return [(day, group) for day in days for group in range(pq.read_metadata(day).num_row_groups)]


def read(part):  # the job shuffles the rows, and cuts them into batches
    day, group = part
    yield pq.ParquetFile(day).read_row_group(group, use_threads=False)


def collate(columns):
    ids, numbers = (np.stack([columns[c] for c in names], 1) for names in (IDS, NUMBERS))
    arrays = ids, numbers.astype(np.float32), np.asarray(columns["clicked"], np.float32)
    return [torch.from_numpy(array) for array in arrays]


class Clicks(nn.Module):
    def __init__(self, rows, width):
        super().__init__()
        self.tables = nn.ModuleList(nn.Embedding(rows, width, sparse=True) for _ in IDS)
        for table in self.tables:
            nn.init.normal_(table.weight, std=0.01)
        inputs = len(IDS) * width + len(NUMBERS)
        self.top = nn.Sequential(nn.Linear(inputs, 256), nn.ReLU(), nn.Linear(256, 128), nn.ReLU(), nn.Linear(128, 1))

    def forward(self, ids, numbers):
        # Ids beyond the tables share row 0. A hash would move all ids when the tables grow.
        ids = ids.where(ids < self.tables[0].num_embeddings, 0)
        rows = [table(ids[:, i]) for i, table in enumerate(self.tables)]
        return self.top(torch.cat([*rows, numbers], 1))[:, 0]


def model(config):
    return Clicks(config["rows"], config["width"])


def loss(model, batch):
    ids, numbers, clicked = batch
    return nn.functional.binary_cross_entropy_with_logits(model(ids, numbers), clicked, reduction="sum")


def optimizer(model, config):
    return [torch.optim.Adagrad(model.tables.parameters(), lr=0.05), torch.optim.Adam(model.top.parameters())]


def evaluate(model, config):
    ids, numbers, clicked = collate(pq.read_table(list_days(config)[-1]))
    ranks = model(ids, numbers).argsort().argsort()[clicked == 1].double()
    return {"auc": (ranks.mean() - (len(ranks) - 1) / 2) / (len(clicked) - len(ranks))}


def write_log(folder, days=8, rows=65536):
    """A few users and items are frequent, and each has a click rate of its own."""
    random = np.random.default_rng(0)
    appeal = random.normal(size=(len(IDS), 1_000_000))
    folder.mkdir(exist_ok=True)
    for day in range(days):
        ids = random.zipf(1.2, size=(len(IDS), rows)) % 1_000_000
        numbers = random.random((len(NUMBERS), rows))
        logits = np.take_along_axis(appeal, ids, 1).sum(0) - numbers.sum(0) - 1
        clicked = (random.logistic(size=rows) < logits).astype(np.int8)
        table = pa.table([*ids, *numbers, clicked], names=[*IDS, *NUMBERS, "clicked"])
        pq.write_table(table, folder / f"day-{day:02}.parquet", row_group_size=16384)


if __name__ == "__main__":
    write_log(Path(sys.argv[1]) if sys.argv[1:] else Path(__file__).parent / "clicks")
