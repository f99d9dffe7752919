#!/usr/bin/env bash
# Imports the shipped data set with examples/spark/import.py and with "ringleader data import", first
# without impressions and then with them. Both must give the same content digest.
#
#   scripts/test-spark.sh bin/ringleader
set -euo pipefail
ringleader=$(realpath "$1")
cd "$(dirname "$0")/.."
python=$(scripts/python-venv.sh scripts/spark-requirements.txt)
log=examples/data/complete-journey
export SPARK_LOCAL_IP=127.0.0.1
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT

digest() { grep '"digest"' "$dir/$1/dataset.json"; }

# compare FLAG... gives both imports some more flags.
compare() {
  local common=(--user household_id --item product_id --action kind --duration quantity --positive 'full price,discounted'
    --items "$log/products.parquet" --item-id product_id --interest product_category
    --cut 2017-11-15 --holdout 0.25 --eval-days 14 "$@")
  "$python" examples/spark/import.py --out "$dir/spark" --partitions 8 --log $log/purchases.parquet --time 'unix_s * 1000L' \
    --item-text "concat_ws(' ', department, product_category, product_type, product_type, brand)" "${common[@]}"
  "$ringleader" data complete "$dir/spark"
  "$ringleader" data check "$dir/spark"
  "$ringleader" data import $log/purchases.parquet --out "$dir/import" --time unix_s \
    --item-text department,product_category,product_type,product_type,brand "${common[@]}"
  if [ "$(digest spark)" != "$(digest import)" ]; then
    echo "the digests differ: $(digest spark) from Spark, $(digest import) from the import" >&2
    diff "$dir/spark/dataset.json" "$dir/import/dataset.json" | head -n 40 >&2
    exit 1
  fi
  rm -r "$dir/spark" "$dir/import"
}

compare
compare --requests $log/circular.parquet --labels buy --numbers price,discount,hour --categories page,display,store,income,brand
echo "the digests are equal"
