#!/usr/bin/env bash
# Runs the DAG in examples/schedulers with Airflow. The job of the first attempt is cancelled while it
# waits for a worker. The second attempt trains it, and the other tasks publish the day.
#
#   scripts/test-airflow.sh bin/ringleader
set -euo pipefail
ringleader=$(realpath "$1")
cd "$(dirname "$0")/.."
python=$(scripts/python-venv.sh scripts/airflow-requirements.txt)
dir=$(mktemp -d)
trap 'kill $(jobs -p) 2>/dev/null; wait; rm -rf "$dir"' EXIT

mkdir "$dir/bin" "$dir/dags"
ln -s "$ringleader" "$dir/bin/ringleader"
ln -s "$PWD/examples/schedulers/nightly.sh" "$dir/bin"
cp examples/schedulers/airflow_dag.py "$dir/dags"
export PATH="$dir/bin:$(dirname "$python"):$PATH" AIRFLOW_HOME=$dir AIRFLOW__CORE__DAGS_FOLDER=$dir/dags AIRFLOW__CORE__LOAD_EXAMPLES=False
export RINGLEADER_COORDINATORS=127.0.0.1:${PORT:-17600} RINGLEADER_TOKEN_FILE=$dir/token JOB=$dir/job.yaml SHOP=$dir/shop

awk 'BEGIN { print "user,time,item"; for (i = 0; i < 3600; i++) printf "u%d,%d,i%d\n", i % 300, 1700000000 + 7000 * i, i * i % 83 }' >"$dir/log.csv"
mkdir -p "$SHOP/logs"
head -n 3000 "$dir/log.csv" >"$dir/first.csv"
sed 2,3000d "$dir/log.csv" >"$SHOP/logs/2026-12-01.csv"
ringleader data import "$dir/first.csv" --out "$SHOP/data/2026-11-30" --cut end >"$dir/import.log" 2>&1
printf 'name: shop\nwhat: {data: shop/data/2026-11-30, steps: 30, model: {preset: tiny}}\n' >"$JOB"
ringleader local --job "$JOB" --dir "$SHOP/runs/2026-11-30" >"$dir/first.log" 2>&1
ln -s runs/2026-11-30 "$SHOP/current"
ringleader token new >"$dir/token"
ringleader coordinator --data-dir "$dir/coordinator" --bind "$RINGLEADER_COORDINATORS" --peers "$RINGLEADER_COORDINATORS" 2>"$dir/coordinator.log" &
airflow db migrate >"$dir/migrate.log" 2>&1

attempt() { airflow tasks test ringleader_nightly "${1:-train}" 2026-12-02 >"$dir/attempt.log" 2>&1; }
state() { ringleader job show nightly-2026-12-01 2>/dev/null | grep -E '^state|retried' || true; }

attempt add
attempt &
first=$!
until [[ $(state) == *queued* ]]; do
  kill -0 $first || { cat "$dir/attempt.log" >&2; exit 1; }
  sleep .2
done
ringleader job cancel nightly-2026-12-01
wait $first || true # Airflow 3.0 ends with 0 also if the task fails
ringleader worker --device cpu --dir "$dir/worker" 2>"$dir/worker.log" &
attempt
[[ $(state) == *succeeded*retried* ]] || { echo "the retry has not trained the job: $(state)" >&2; tail -n 30 "$dir/attempt.log" >&2; exit 1; }
for step in terms embed publish; do attempt $step; done
[[ $(readlink "$SHOP/current") == runs/2026-12-01 && -f $SHOP/vectors/embeddings.json ]] || { echo "the day is not published" >&2; exit 1; }
echo "the second attempt has trained the job, and the day is published"
