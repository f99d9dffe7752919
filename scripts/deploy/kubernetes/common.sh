# shellcheck shell=bash disable=SC2034
# Names and functions for the scripts that run inside isolate.sh.
set -euo pipefail
[ -e /run/isolated ] || { echo "$0 changes the system: run it with make test-kubernetes" >&2; exit 1; }

here=$PWD/scripts/deploy/kubernetes
cache=$(realpath .cache/kubernetes)
logs=$cache/logs
node=192.0.2.1
export PATH=$PWD/bin:$cache/bin:$PATH KUBECONFIG=/etc/kubernetes/super-admin.conf
export AWS_ACCESS_KEY_ID=test AWS_SECRET_ACCESS_KEY=test-secret AWS_REGION=us-east-1 AWS_ENDPOINT_URL=http://$node:9000
export AWS_EC2_METADATA_DISABLED=true
export RINGLEADER_TOKEN_FILE=/run/token
RINGLEADER_COORDINATORS=$(echo ringleader-coordinator-{0,1,2}.ringleader-coordinator.default.svc:7600 | tr ' ' ,)
export RINGLEADER_COORDINATORS

die() { echo "test-kubernetes: $*; logs are in $logs" >&2; exit 1; }
say() { echo "== $*"; }

# start PROGRAM ARGUMENT...: starts a server, which ends with the namespace.
start() { "$@" >"$logs/$1.log" 2>&1 & }

# await COMMAND...: repeats a command until it succeeds.
await() {
  local deadline=$((SECONDS + 240)) output
  until output=$("$@" 2>&1); do
    ((SECONDS < deadline)) || die "wait for $*: $output"
    sleep 1
  done
}

# job_has KEY CONDITION, object_has NAME CONDITION: test a condition in the language of jq.
job_has() { ringleader job show "$1" --json | jq -e "$2" >/dev/null; }
object_has() { kubectl get "$1" -o json | jq -e "$2" >/dev/null; }

# check_bits STORE: compares a result with that of an undisturbed run outside the cluster.
check_bits() {
  ringleader checkpoint digest "$1" | cmp - /run/digest || die "$1 has other bits than an undisturbed run"
}
