#!/usr/bin/env bash
# Examples a second of examples/programs/clicks.py from Parquet files, beside the same job from
# memory, and a plain loop over pyarrow's batches with the same model, optimizers and 4,096 examples a step.
#   scripts/bench/parquet.sh bin/ringleader
# Both are timed over the steps 130 to 230, which have no checked step and no checkpoint.
set -euo pipefail
REPO=$(cd "$(dirname "$0")/../.." && pwd) RINGLEADER=$(realpath "${1:?name the program}")
PYTHON=$("$REPO/scripts/program-python.sh")
W=$(mktemp -d); trap 'rm -rf "$W"' EXIT; chmod 755 "$W"; cd "$W"
export OMP_NUM_THREADS=1
cp "$REPO"/examples/programs/clicks.{py,yaml} .; "$PYTHON" clicks.py
cat >> clicks.py <<'PY'

def update(model, optimizer, step):
    for each in optimizer:
        each.step()
    if step in (130, 230):
        import time
        print("CLOCK", time.monotonic())
PY
cat > plain.py <<'PY'
import itertools, torch, pyarrow.parquet as pq, clicks
torch.set_num_threads(1)
config = {"folder": "clicks", "rows": 200000, "width": 16}
net = clicks.model(config); optimizers = clicks.optimizer(net, config)
days = itertools.cycle(clicks.list_days(config)[:-1])
batches = (b for day in days for b in pq.ParquetFile(day).iter_batches(4096, use_threads=False))
for step, batch in zip(range(231), batches):
    net.zero_grad()
    (clicks.loss(net, clicks.collate(batch)) / 4096).backward()
    clicks.update(net, optimizers, step)
PY
# The same job with all examples in memory tells the cost of the stream from that of the step.
{ cat clicks.py; cat <<'PY'; } > memory.py
of_columns = collate
class Memory:
    def __init__(self, config):
        self.columns = [c.numpy() for c in of_columns(pa.concat_tables(map(pq.read_table, list_days(config)[:-1])))]
    def __len__(self): return len(self.columns[0])
    def __getitem__(self, i): return [c[i] for c in self.columns]
    def __getitems__(self, indices):
        at = np.array(indices)
        return [c[at] for c in self.columns]
dataset = Memory
def collate(columns): return [torch.from_numpy(c) for c in columns] if type(columns) is list else of_columns(columns)
PY
rate() { grep -oE 'CLOCK [0-9.]+' | awk '{t[NR] = $2} END {printf "%.0f", 100 * 4096 / (t[NR] - t[1])}'; }
job() { # CPUS FLAGS
  local cpus=$1; shift; rm -rf run
  taskset -c "$cpus" "$RINGLEADER" local --job clicks.yaml --dir run --lanes 1 --set what.program.config.rows=200000 --set how.python="$PYTHON" --set what.epochs=0 --set what.steps=232 \
    --set how.checkpoint.every=0 --set how.deadlines.hang=20s --set how.deadlines.assemble=2m "$@" > out 2>&1 || { tail -3 out >&2; exit 1; }
  "$RINGLEADER" job logs run 2>/dev/null | rate
}
plain=$(taskset -c 0 "$PYTHON" plain.py 2>/dev/null | rate)
echo "plain loop, one CPU: $plain examples/s"
show() { echo "$1: $2 examples/s, $(awk "BEGIN {printf \"%.2f\", $2 / $plain}") of the plain loop"; }
stream=$(job 0)
memory=$(job 0 --set what.program.file=memory.py --set what.program.stream=false --set what.program.columns=false --set what.program.shuffle=none)
show "stream, one lane, all on one CPU" "$stream"
show "stream, one lane, its reader may use a second CPU" "$(job 0,1)"
show "examples in memory, one lane, one CPU" "$memory"
echo "a step from Parquet takes $(awk "BEGIN {printf \"%.2f\", $memory / $stream}") times that from memory, on one CPU"
