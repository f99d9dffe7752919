#!/usr/bin/env bash
# Runs deploy/compose.yaml with the image localhost/ringleader, and trains a job, a program and a
# project there, with the wheels in $INDEX. Podman adds a bridge and rules of the firewall, so test.sh
# calls this script in a network namespace of its own.
#
#   compose.sh PODMAN_COMPOSE LOG
set -euo pipefail
program=$1 log=$2
coordinator=ringleader-test_coordinator_1

die() { echo "compose: $*; see $log" >&2; exit 1; }
compose() { "$program" --file deploy/compose.yaml --project-name ringleader-test "$@"; }
ringleader() { podman exec $coordinator ringleader "$@"; }

ip link set lo up
export RINGLEADER_IMAGE=localhost/ringleader RINGLEADER_WORKER_FLAGS=--allow-programs
trap 'compose logs >>"$log" 2>&1; compose down --volumes >/dev/null 2>&1' EXIT

# An earlier version has left the cluster's key in the workspace.
podman volume create --label io.podman.compose.project=ringleader-test ringleader-test_workspace >/dev/null
key=$(podman run --rm --network none --volume ringleader-test_workspace:/workspace --entrypoint sh $RINGLEADER_IMAGE \
  -c 'umask 077; ringleader token new | tee token')
compose up --no-build --detach >"$log" 2>&1 || die "compose up fails"
[ "$(podman exec $coordinator cat /data/token)" = "$key" ] || die "the key of an earlier version is lost"

podman cp examples/data/complete-journey $coordinator:/workspace/log
podman cp examples/retail.yaml $coordinator:/workspace/job.yaml
ringleader data import log/purchases.parquet --out shop --user household_id --item product_id --time unix_s
ringleader job submit job.yaml --set what.data=shop --set what.steps=12 --set how.store=run --wait
ringleader evaluate --checkpoint run --data shop

podman cp examples/programs $coordinator:/workspace/programs
ringleader job submit programs/regression.yaml --wait --timeout 5m

# A researcher's project names its own index.
podman cp "$INDEX" $coordinator:/workspace/index
podman cp scripts/deploy/project $coordinator:/workspace/project
podman exec --detach $coordinator python3 -m http.server --directory index 8000 >/dev/null
podman exec $coordinator sh -ec 'echo --index-url http://coordinator:8000 >>project/requirements.txt
  umask 077; ringleader token issue --role submitter --name researcher >/tmp/researcher'
ringleader job submit project/job.yaml --token-file /tmp/researcher --set what.program.config.key=/workspace/worker.key \
  --set how.workers.min=2 --wait --timeout 5m

# Without -q, an unreadable file would make grep fail even after a match.
podman exec ringleader-test_worker_1 sh -c '! grep -rqs ^rlk1 /workspace /data' || die "a worker has the cluster's key"
[ "$(ringleader worker list | grep -c '^w-')" = 2 ] || die "want two workers"
