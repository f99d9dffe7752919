#!/usr/bin/env bash
# Reads the metrics of all pods as deploy/prometheus/monitors.yaml tells Prometheus to.
# shellcheck source=scripts/deploy/kubernetes/common.sh
. "$(dirname "$0")/common.sh"

read_secret() { kubectl get secret "$1" -o json | jq -r --arg key "$2" '.data[$key] | @base64d'; }

# list_targets PATTERN prints ADDRESS:PORT of all ports with such a name.
list_targets() {
  kubectl get pods --selector app.kubernetes.io/name=ringleader -o json | jq -r --arg name "^$1\$" \
    '.items[] | .status.podIP as $ip | .spec.containers[].ports[] | select(.name | test($name)) | "\($ip):\(.containerPort)"'
}

# scrape TOKEN URL [OPTION...]
scrape() { curl --silent --show-error --fail --header "Authorization: Bearer $1" "${@:2}"; }

read_secret ringleader-http ca.crt >/run/ca.crt
token=$(ringleader token issue --role viewer --name prometheus)
password=$(read_secret ringleader-worker-metrics password)
{
  for target in $(list_targets http); do
    scrape "$token" https://ringleader-coordinator/metrics --cacert /run/ca.crt --connect-to "::$target"
  done
  for target in $(list_targets 'metrics-[0-9]+'); do scrape "$password" "http://$target/metrics"; done
} >"$logs/metrics.txt"
[ "$(grep -c ^ringleader_build_info "$logs/metrics.txt")" = 5 ] || die "want the metrics of three coordinators and two workers"

# The address in the notes of the chart must work.
scrape "$token" "$(grep -o 'https://[^,]*' "$logs/helm.log" | head -n 1)/v1/workers" --cacert /run/ca.crt >/dev/null
