#!/usr/bin/env bash
# Starts Kubernetes with one node, installs the Helm chart, and runs tests there. Needs root on
# Debian 12. Programs and logs stay in .cache/kubernetes.
#
#   scripts/deploy/kubernetes/test.sh [program] [metrics] [argo] [rollout] [keda]       default: all
set -euo pipefail
here=$(dirname "$(realpath "$0")")
cd "$here/../../.."
[ $# -gt 0 ] || set -- program metrics argo rollout keda

if [ ! -e /run/isolated ]; then
  [ $EUID = 0 ] || { echo "test-kubernetes: needs root" >&2; exit 1; }
  for part; do
    [ -x "$here/test-$part.sh" ] || { echo "test-kubernetes: part $part: allowed: program, metrics, argo, rollout, keda" >&2; exit 1; }
  done
  hash curl ip jq micromamba /usr/bin/python3
  "$here/install.sh" "$@"
  "$here/../test.sh" image
  ln -sfn "$("$here/../index.sh")" .cache/kubernetes/index
  exec "$here/isolate.sh" timeout --foreground 30m "$here/test.sh" "$@"
fi

# shellcheck source=scripts/deploy/kubernetes/common.sh
. "$here/common.sh"
save_logs() {
  kubectl get pods,events --request-timeout=10s -o wide >"$logs/objects.log" 2>&1 || true
  cp -r /var/log/pods "$logs/" 2>/dev/null || true
}
rm -rf "$logs" && mkdir "$logs"
trap save_logs EXIT
for script in control-plane node store chart "${@/#/test-}"; do
  say "$script (after $SECONDS s)"
  "$here/$script.sh"
done
say "works on Kubernetes: $* ($SECONDS s)"
