#!/usr/bin/env bash
# Trains a program with the Python of the image, and a project with an environment of its own, on both workers.
# shellcheck source=scripts/deploy/kubernetes/common.sh
. "$(dirname "$0")/common.sh"

kubectl exec deployment/ringleader-worker-cpu --container worker-0 -- ringleader token show --token-file /token/token |
  grep '^worker key' >/dev/null || die "a worker has no worker key"

# in_pod COMMAND runs a shell command with the image's Python and NumPy.
in_pod() {
  kubectl exec --stdin ringleader-coordinator-0 -- \
    env RINGLEADER_COORDINATORS="$RINGLEADER_COORDINATORS" RINGLEADER_TOKEN_FILE=/token/token sh -ec "cd /tmp; $1"
}
tar -c -C examples/programs regression.{py,yaml} | in_pod 'tar -x'
in_pod 'ringleader job submit regression.yaml --key program --set how.workers.min=2 --wait --timeout 5m' </dev/null
in_pod 'ringleader local --job regression.yaml --dir undisturbed --workers 1 >&2 && ringleader checkpoint digest undisturbed' \
  </dev/null >/run/program-digest 2>"$logs/program.log"
ringleader checkpoint digest "$(ringleader job show program --json | jq -r .spec.how.store)" | cmp - /run/program-digest ||
  die "the program has other bits than an undisturbed run"

# A researcher has only a token, and no access to the store.
start python3 -m http.server --bind "$node" --directory "$cache/index" 8000
await curl --silent --fail "http://$node:8000/numpy/"
ringleader token issue --role submitter --name researcher >/run/researcher
env -u AWS_ACCESS_KEY_ID -u AWS_SECRET_ACCESS_KEY ringleader job submit scripts/deploy/project/job.yaml --token-file /run/researcher \
  --set what.program.config.key=/token/token --set what.program.config.in_image=true --set how.workers.min=2 --wait --timeout 5m
