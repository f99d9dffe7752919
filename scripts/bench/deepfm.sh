#!/usr/bin/env bash
# The quality of DeepFM with Adagrad and a penalty on its tables, with exact32 and exact64.
#   scripts/bench/deepfm.sh bin/ringleader FOLDER
# FOLDER has KuaiRand-Pure's log as split_val.parquet, which is trained, and split_test.parquet.
# SEEDS, REDUCTIONS and SHARDS in the environment select other runs.
set -euo pipefail
REPO=$(cd "$(dirname "$0")/../.." && pwd) RINGLEADER=$(realpath "${1:?name the program}")
FOLDER=$(realpath "${2:?name the folder with the log}") PYTHON=${PYTHON:-$("$REPO/scripts/program-python.sh")}
W=$(mktemp -d); trap 'rm -rf "$W"' EXIT; chmod 755 "$W"; cd "$W"
cp "$REPO/scripts/bench/deepfm.py" .
cat > job.yaml <<YAML
what:
  program: {file: deepfm.py, config: {folder: "$FOLDER"}, shuffle: all, waive: [rounded-gradient]}
  optimizer: {name: program}
  epochs: 1
  shards: ${SHARDS:-8}
  examples_per_shard: $((1024 / ${SHARDS:-8}))
how: {python: "$PYTHON", deadlines: {assemble: 2m, hang: 1m}}
YAML
for seed in ${SEEDS:-1 2 3}; do
  for reduction in ${REDUCTIONS:-exact32 exact64}; do
    "$RINGLEADER" local job.yaml --dir "$reduction-$seed" --workers 1 --lanes 1 \
      --set "what.seed=$seed" --set "what.reduction=$reduction" > out 2>&1 || { cat out; exit 1; }
    echo "seed $seed $reduction $(grep -rhoE 'RESULT auc [0-9.]+ log_loss [0-9.]+' "$reduction-$seed" | head -1)"
    grep '^note' out || true
  done
done
