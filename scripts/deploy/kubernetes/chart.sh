#!/usr/bin/env bash
# Installs the Helm chart, with the image of deploy/Dockerfile, three coordinators and two workers.
# shellcheck source=scripts/deploy/kubernetes/common.sh
. "$(dirname "$0")/common.sh"

chart=deploy/helm/ringleader
ctr --namespace k8s.io images import .cache/deploy/image.tar >/dev/null
ctr --namespace k8s.io images tag localhost/ringleader:test "docker.io/library/ringleader:$(sed -n 's/^appVersion: "\(.*\)"/\1/p' $chart/Chart.yaml)"

# The kubelet applies fsGroup to a local volume, as it does to the disk of a cloud.
for disk in disk-{0,1,2}; do
  mkdir "/var/lib/$disk"
  kubectl create -f - <<CONF
apiVersion: v1
kind: PersistentVolume
metadata: {name: $disk}
spec:
  capacity: {storage: 1Gi}
  accessModes: [ReadWriteOnce]
  local: {path: /var/lib/$disk}
  nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: Exists}]}]}}
CONF
done

# GKE mounts the driver of a GPU like this. Any library can stand for it.
install -D -m 644 "/usr/lib/$(uname -m)-linux-gnu/libdl.so.2" /var/lib/nvidia/lib64/libdriver.so

helm install ringleader $chart --wait --timeout 4m --values - >"$logs/helm.log" <<CONF
coordinator:
  stores: s3://runs/jobs
  envFrom: [{secretRef: {name: s3-credentials}}]
workerEnvFrom: [{secretRef: {name: s3-credentials}}]
workers:
  cpu:
    allowPrograms: true
    env: [{name: UV_DEFAULT_INDEX, value: "http://$node:8000"}]
    extraArgs: [--lanes=1]
    volumes: [{name: driver, hostPath: {path: /var/lib/nvidia}}]
    volumeMounts: [{name: driver, mountPath: /usr/local/nvidia, readOnly: true}]
    resources: {requests: {cpu: 100m, memory: 256Mi}}
CONF
(umask 077 && kubectl get secret ringleader-token -o 'jsonpath={.data.token}' | base64 -d >"$RINGLEADER_TOKEN_FILE")
# The command in the notes of the chart must work.
notes=$(grep -A 1 kubectl "$logs/helm.log")
await sh -c "$notes"
