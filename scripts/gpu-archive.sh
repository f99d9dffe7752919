#!/usr/bin/env bash
# Writes FOLDER.tar.xz, which checks and times a machine with a GPU. It has two programs, the
# imported data set of the demo, the benchmarks, and the examples of programs.
#
#   gpu-archive.sh RINGLEADER FOLDER
#
# RINGLEADER imports the data set. FOLDER contains ringleader and conformance, built for CUDA.
# With XZ_OPT=-0, the archive is written sooner, and may be larger than the limit.
set -euo pipefail
importer=$(realpath "$1") folder=$(realpath "$2")
archive=$folder.tar.xz
cd "$(dirname "$0")/.."
limit=30 # MiB

# Import the data set as `ringleader demo` does, again if the log or the importer has changed.
source=examples/data/complete-journey
if [ ! -e "$folder/data/dataset.json" ] || [ -n "$(find $source dataset -newer "$folder/data/dataset.json" -type f)" ]; then
  rm -rf "$folder/data"
  "$importer" data import $source/purchases.parquet --out "$folder/data" --name complete-journey --user household_id --time unix_s --item product_id --action kind \
    --duration quantity --positive 'full price,discounted' --items $source/products.parquet --item-id product_id \
    --item-text department,product_category,product_type,product_type,brand --interest product_category --cut 2017-11-15 --eval-days 14 --holdout 0.25
fi
rm -rf "$folder"/{scripts,examples}
git ls-files -z --cached --others --exclude-standard scripts/{bench,peers}/'*.py' examples/programs/'*.'{py,yaml} |
  xargs -0 cp --parents -t "$folder"

# The dictionary reaches from one program into the other, with which it shares code and kernels.
XZ_OPT=${XZ_OPT:---x86 --lzma2=preset=6,dict=96MiB} tar -C "$folder" --transform 's,^,gpu-check/,' --owner=0 --group=0 \
  -cJf "$archive.part" conformance ringleader data scripts examples
mv "$archive.part" "$archive"
size=$(stat -c %s "$archive")
echo "$archive: $((size >> 10)) KiB"
[ -n "${XZ_OPT:-}" ] || [ "$size" -le $((limit << 20)) ] || { echo "gpu-archive.sh: want at most $limit MiB" >&2; exit 1; }
