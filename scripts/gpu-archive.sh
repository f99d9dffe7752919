#!/usr/bin/env bash
# Writes the archive that checks a machine with a GPU. It contains gpu-check, two programs, the
# imported data set of the demo, the examples, and the PyTorch programs for comparisons.
#
#   gpu-archive.sh RINGLEADER DIRECTORY ARCHIVE
#
# RINGLEADER imports the data set. DIRECTORY contains ringleader and conformance, built for CUDA.
set -euo pipefail
importer=$(realpath "$1") folder=$(realpath "$2") archive=$(realpath -m "$3")
cd "$(dirname "$0")/.."
limit=64 # MiB: the maximum size of the archive

# Import the data set as `ringleader demo` does, again if the log or the importer has changed.
source=examples/data/complete-journey
if [ ! -e "$folder/data/dataset.json" ] || [ -n "$(find $source dataset -newer "$folder/data/dataset.json" -type f)" ]; then
  rm -rf "$folder/data"
  "$importer" data import $source/purchases.parquet --out "$folder/data" --name complete-journey --user household_id --time unix_s --item product_id --action kind \
    --duration quantity --positive 'full price,discounted' --items $source/products.parquet --item-id product_id \
    --item-text department,product_category,product_type,product_type,brand --interest product_category --cut 2017-11-15 --eval-days 14 --holdout 0.25
fi
rm -rf "$folder"/{peers,scripts,examples}
mkdir "$folder/peers"
cp --parents scripts/bench/{examples,programs,races,plain,allocator,turns,page}.py scripts/bench/race/*.py examples/programs/*.{py,yaml} "$folder"
cp scripts/peers/*.py "$folder/peers"
cp scripts/gpu-check "$folder/gpu-check"
cp examples/retail.yaml "$folder/job.yaml"

mkdir -p "$(dirname "$archive")"
tar -C "$folder" --transform 's,^,gpu-check/,' --owner=0 --group=0 -czf "$archive.part" gpu-check ringleader conformance data job.yaml peers scripts examples
size=$(stat -c %s "$archive.part")
if [ "$size" -gt $((limit << 20)) ]; then
  rm "$archive.part"
  echo "gpu-archive.sh: the archive has $((size >> 20)) MiB: want at most $limit" >&2
  exit 1
fi
mv "$archive.part" "$archive"
echo "$archive: $((size >> 20)) MiB"
