#!/usr/bin/env bash
# Runs the training step of examples/schedulers/argo.yaml with Argo Workflows. The first
# workflow is stopped. The job of the second is cancelled after a checkpoint, and its retry trains the
# job to the end.
# shellcheck source=scripts/deploy/kubernetes/common.sh
. "$(dirname "$0")/common.sh"

"$here/image.sh" argoexec:local 0 argoexec
kubectl apply --server-side -k "$cache/argo/source/manifests/base/crds/full" >/dev/null
await kubectl wait crd --all --for condition=Established
kubectl create configmap workflow-controller-configmap
LEADER_ELECTION_DISABLE=true DEFAULT_REQUEUE_TIME=2s start workflow-controller --kubeconfig "$KUBECONFIG" \
  --namespaced --executor-image argoexec:local --executor-image-pull-policy Never

kubectl create configmap ringleader-jobs --from-file /run/shop.yaml
sed 's/"0 3 \* \* \*"/"* * * * *"/; s/duration: 5m/duration: 5s/; s/entrypoint: night/entrypoint: train/
  /--set=what.data=/d' examples/schedulers/argo.yaml >/run/argo.yaml
cron=cronworkflow/ringleader-nightly

# await_workflow lets the schedule start one workflow, and sets workflow, monday and key.
await_workflow() {
  local day
  kubectl patch $cron --type merge -p '{"spec": {"suspend": false}}' >/dev/null
  await object_has $cron '.status.active | length == 1'
  kubectl patch $cron --type merge -p '{"spec": {"suspend": true}}' >/dev/null
  workflow=workflow/$(kubectl get $cron -o 'jsonpath={.status.active[0].name}')
  day=$(kubectl get "$workflow" -o 'jsonpath={.metadata.annotations.workflows\.argoproj\.io/scheduled-time}' | cut -c -10)
  monday=$(date -ud "$day $(($(date -ud "$day" +%u) - 1)) days ago" +%F)
  key=weekly-$monday
}

# check_end PHASES: waits for the end of the workflow, and checks the phases of it and its attempts.
check_end() {
  local phases
  await object_has "$workflow" .status.finishedAt
  phases=$(kubectl get "$workflow" -o json | tee "$logs/${workflow#*/}.json" |
    jq -r '.status | .phase + ": " + ([.nodes[] | select(.type == "Pod")] | sort_by(.name) | map(.phase) | join(" "))')
  [[ $phases =~ ^$1$ ]] || die "$workflow ends as '$phases', want '$1'"
  await object_has $cron '.status.active | length == 0'
}

say "a stopped workflow cancels its job"
kubectl scale deployment/ringleader-worker-cpu --replicas 1 # too few for the job
kubectl apply -f /run/argo.yaml
await_workflow
await job_has "$key" '.state == "queued"'
kubectl patch "$workflow" --type merge -p '{"spec": {"shutdown": "Stop"}}' # what "argo stop" does
await job_has "$key" '.state == "cancelled"'
check_end 'Failed: Failed'

say "a retry continues from a checkpoint"
kubectl scale deployment/ringleader-worker-cpu --replicas 2
await_workflow
await job_has "$key" '.checkpoints | length > 0'
# A deleted pod would not always count as an attempt: Argo replaces one that it has not seen run.
ringleader job cancel "$key"
check_end 'Succeeded: Failed Succeeded'
ringleader job show "$key"
job_has "$key" '.state == "succeeded" and .generations[-1].first_step > 1' || die "the retry has not continued the job"
ringleader checkpoint verify "s3://runs/shop/$monday"
check_bits "s3://runs/shop/$monday"
! kubectl logs --selector workflows.argoproj.io/workflow --container main --tail -1 | grep "other users can read" ||
  die "the token file is not private"
