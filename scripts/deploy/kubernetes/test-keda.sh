#!/usr/bin/env bash
# Adds a pool on demand, and runs KEDA's operator. A job trains on the pool, loses all its pods, and
# finishes on new ones. Then the pool is empty.
# shellcheck source=scripts/deploy/kubernetes/common.sh
. "$(dirname "$0")/common.sh"

kubectl apply --server-side -f "$cache/keda/config/crd/bases" >/dev/null
await kubectl wait crd --all --for condition=Established
# The operator needs a certificate for a server of its own, which this test does not call.
mkdir /run/keda
for file in ca.crt:ca.crt apiserver.crt:tls.crt apiserver.key:tls.key; do cp "/etc/kubernetes/pki/${file%:*}" "/run/keda/${file#*:}"; done
WATCH_NAMESPACE='' POD_NAMESPACE=default KEDA_CLUSTER_OBJECT_NAMESPACE=default start keda --cert-dir /run/keda

kubectl create priorityclass borrowed --value=-5 --preemption-policy=Never
kubectl create secret generic ringleader-viewer --from-literal "token=$(ringleader token issue --role viewer --name keda)"
upgrade() { helm upgrade ringleader deploy/helm/ringleader --reuse-values "$@" >>"$logs/helm.log"; }
upgrade --values - <<CONF
workers:
  spot:
    devices: [cpu]
    onDemand: {max: 3, idle: 5s}
    priorityClassName: borrowed
    extraArgs: [--lanes=1, --label=tier=low]
CONF
await object_has scaledjob/ringleader-worker-spot '.status.conditions | any(.type == "Active" and .status == "False")'
object_has jobs '.items == []' || die "the pool has workers without a job"

ringleader job submit /run/shop.yaml --key keda --set how.store=s3://runs/keda --set 'how.where={tier: low}'
await job_has keda '.step > 0'
upgrade --set workers.spot.onDemand.max=4
kubectl delete pods --selector ringleader/pool=spot
job_has keda '.state != "succeeded"' || die "the job has ended before it lost its pods"
await job_has keda '.state == "succeeded"'
check_bits s3://runs/keda
await object_has jobs '[.items[].status | .succeeded // .failed] | all'
object_has jobs '.items | length == 4' || die "want two Jobs and two replacements: $(kubectl get jobs)"
kubectl get jobs
