#!/usr/bin/env bash
# Upgrades the release while a job is paused, so that Kubernetes replaces every pod. The command
# that waits for the job must go on.
# shellcheck source=scripts/deploy/kubernetes/common.sh
. "$(dirname "$0")/common.sh"

ringleader job submit /run/shop.yaml --key rollout --set how.store=s3://runs/rollout \
  --wait --timeout 10m >"$logs/submit.log" 2>&1 &
waiting=$!
await job_has rollout '.checkpoints | length > 0'
ringleader job pause rollout # so that the job cannot end before the upgrade

secrets() { kubectl get secret --selector app.kubernetes.io/name=ringleader -o json | jq -c '[.items[].data]'; }
before=$(secrets)
helm upgrade ringleader deploy/helm/ringleader --reuse-values --set image.pullPolicy=Never >>"$logs/helm.log"
[ "$(secrets)" = "$before" ] || die "the upgrade has changed a key, a certificate or a password"
kubectl rollout status statefulset/ringleader-coordinator --timeout 5m
coordinators=$(ringleader coordinator list) || die "all coordinators are ready, but none leads"
[[ $coordinators != *away* ]] || die "a coordinator is ready before others reach it: $coordinators"
kubectl rollout status deployment/ringleader-worker-cpu --timeout 5m
kill -0 $waiting 2>/dev/null || die "the upgrade has ended the waiting command: $(tail -n 1 "$logs/submit.log")"

# This needs the key and the log from before the upgrade.
await ringleader job resume rollout
wait $waiting || die "the waiting command fails: $(tail -n 1 "$logs/submit.log")"
check_bits s3://runs/rollout
