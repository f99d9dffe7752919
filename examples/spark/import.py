"""Write the sequences, items and impressions of a data set with Spark, for logs that one machine cannot import.

    spark-submit import.py --log 'logs/*.parquet' --out shop --user customer --time at --item sku --cut 2024-06-01
    ringleader data complete shop
    ringleader data check shop

The result is the data set that "ringleader data import" makes of the same log, with the same digest.
--out is a folder that the driver and the executors share. COLUMN is a Spark SQL expression.
"""

import argparse
import calendar
import json
import pathlib
import shutil
import time

from pyspark.sql import SparkSession, functions as f
from pyspark.sql.window import Window

parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
parser.add_argument("--log", required=True, help="Parquet files with a row for each action")
parser.add_argument("--out", required=True, help="folder of the new data set")
parser.add_argument("--user", required=True, metavar="COLUMN")
parser.add_argument("--time", required=True, metavar="COLUMN", help="a timestamp, or milliseconds since 1970")
parser.add_argument("--item", required=True, metavar="COLUMN")
parser.add_argument("--action", default="'action'", metavar="COLUMN", help="type of the action")
parser.add_argument("--positive", default="action", help="types that the model learns to predict, with commas between them")
parser.add_argument("--duration", metavar="COLUMN", help="seconds")
parser.add_argument("--items", help="Parquet files with a row for each item")
parser.add_argument("--item-id", default="id", metavar="COLUMN")
parser.add_argument("--item-text", default="''", metavar="COLUMN")
parser.add_argument("--interest", default="''", metavar="COLUMN")
parser.add_argument("--cut", required=True, metavar="DATE", help="end of the training data, UTC")
parser.add_argument("--eval-days", type=float, default=14)
parser.add_argument("--holdout", type=float, default=0.1)
parser.add_argument("--requests", help="Parquet files with a row for each item shown, in the columns of the log")
parser.add_argument("--labels", default="", help="columns of --requests, with commas between them")
parser.add_argument("--numbers", default="", help="columns of --requests, or else of --items")
parser.add_argument("--categories", default="", help="columns of --requests, or else of --items")
parser.add_argument("--position", help="column of --requests with the place on the page (default: position)")
parser.add_argument("--rank-cut", metavar="DATE", help="end of a ranker's training (default: half of the --eval-days)")
parser.add_argument("--partitions", type=int, default=1024, help="number of files, at most 4096")
o = parser.parse_args()

spark = SparkSession.builder.config("spark.sql.session.timeZone", "UTC").getOrCreate()
positive = o.positive.split(",")
out = pathlib.Path(o.out)


def number(values):
    """Number the distinct values of a column in the order of their bytes."""
    (name,) = values.columns
    return values.distinct().select(name, (f.row_number().over(Window.orderBy(name)) - 1).alias(name + "_index"))


def to_ms(date):
    return calendar.timegm(time.strptime(date, "%Y-%m-%d")) * 1000


def as_text(column):
    return f.trim(f.expr(column).cast("string"))


def write_by_user(rows, folder):
    """Users are in the order of the first 8 bytes of the MD5 of their ids, across all files."""
    rows = rows.withColumn("user_key", f.substring(f.md5("user"), 1, 16)).repartitionByRange(o.partitions, "user_key", "user")
    rows.sortWithinPartitions("user_key", "user").drop("user_key").write.parquet(str(folder), compression="zstd")


cut_ms = to_ms(o.cut)
event = [
    as_text(o.user).alias("user"),
    f.expr(f"CASE WHEN typeof({o.time}) IN ('int', 'bigint') THEN CAST({o.time} AS BIGINT) ELSE unix_millis(CAST({o.time} AS TIMESTAMP)) END").alias("time_ms"),
    as_text(o.item).alias("item"),
]
log = spark.read.parquet(o.log).select(*event, as_text(o.action).alias("action"), f.expr(o.duration or "0").cast("float").alias("duration")).distinct()

# The catalogue has the items with a positive action up to the cut.
catalogue = number(log.where((f.col("time_ms") <= cut_ms) & f.col("action").isin(positive)).select("item")).cache()
late = log.join(catalogue, "item", "anti")
log = log.join(catalogue, "item")
types = number(log.select("action")).cache()

# A row for each user, with the actions in the order of time and of the other columns.
columns = ["time_ms", "item", "action"] + (["duration"] if o.duration else [])
actions = f.sort_array(f.collect_list(f.struct("time_ms", f.col("item_index").alias("item"), f.col("action_index").alias("action"), "duration")))
users = log.join(types, "action").groupBy("user").agg(actions.alias("actions")).select("user", *[f.col("actions." + c).alias(c) for c in columns])
write_by_user(users, out / "sequences")

items = catalogue.select(f.col("item").alias("id"), "item_index")
listed = spark.read.parquet(o.items) if o.items else None
about = [as_text(o.item_id).alias("id"), as_text(o.item_text).alias("text"), as_text(o.interest).alias("interest")]
if o.items:
    items = items.join(listed.select(*about).dropDuplicates(["id"]), "id", "left")
items.orderBy("item_index").drop("item_index").coalesce(1).write.parquet(str(out / "items"))
(part,) = (out / "items").glob("part-*.parquet")
part.rename(out / "items.parquet")
shutil.rmtree(out / "items")

vocabulary = [row.action for row in types.orderBy("action_index").collect()]
description = {
    "name": out.name, "cut_ms": cut_ms, "eval_days": o.eval_days, "holdout": o.holdout, "actions_vocabulary": vocabulary,
    "positive": [t in positive for t in vocabulary], "surfaces_vocabulary": None, "durations": bool(o.duration),
}
(out / "dataset.json").write_text(json.dumps(description, indent=2) + "\n")

# The impressions, as dataset/FORMAT.md describes them.
if o.requests:
    shown, draft = spark.read.parquet(o.requests), out / "impressions"
    labels, numbers, categories = ([name for name in text.split(",") if name] for text in (o.labels, o.numbers, o.categories))
    position = o.position or ("position" if "position" in shown.columns else "")
    if position and position not in numbers + categories:
        numbers.append(position)

    def select_features(table):
        kinds = [(name, "double") for name in numbers] + [(name, "string") for name in categories]
        return [table[name].cast(kind).alias(name) for name, kind in kinds if name in table.columns]

    def describe(names):
        return [{"name": name, "in_impressions": name in shown.columns, "in_catalogue": bool(o.items) and name in listed.columns} for name in names]

    optional = [as_text(name).alias(name) for name in ("request", "chunk", "surface") if name in shown.columns]
    flags = [(shown[name].cast("double") > 0).cast("int").alias(name) for name in labels]
    write_by_user(shown.select(*event, *optional, *flags, *select_features(shown)), draft / "shown")
    late.write.parquet(str(draft / "late"))
    if o.items:
        listed.select(*about, *select_features(listed)).dropDuplicates(["id"]).write.parquet(str(draft / "items"))
    until_ms = cut_ms + int(o.eval_days * 24 * 60 * 60 * 1000)
    ranking = {
        "labels": labels, "numbers": describe(numbers), "categories": describe(categories), "position": position,
        "cut_ms": to_ms(o.rank_cut) if o.rank_cut else (cut_ms + until_ms) // 2, "until_ms": until_ms,
    }
    (draft / "ranking.json").write_text(json.dumps(ranking, indent=2) + "\n")
