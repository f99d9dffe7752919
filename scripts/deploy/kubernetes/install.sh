#!/usr/bin/env bash
# Installs Kubernetes, Helm, containerd, and MinIO into the cache, and links their programs in
# .cache/kubernetes/bin. The arguments are parts of test.sh: "argo" and "keda" add their programs.
set -euo pipefail
cd "$(dirname "$0")/../../.."
minio=$(scripts/minio.sh)
keda=$(scripts/deploy/keda.sh)
source scripts/conda.sh
source scripts/lock.sh
lock .cache/kubernetes
mkdir -p .cache/kubernetes
cd .cache/kubernetes

install_conda() {
  create_conda_environment "$PWD/conda" "$@"
}

# install_debian only unpacks packages, so that none starts a service.
install_debian() (
  mkdir debian && cd debian
  apt-get download -qq "$@" || { echo "install.sh: want Debian 12, after apt-get update" >&2; exit 1; }
  for package in *.deb; do dpkg --extract "$package" . && rm "$package"; done
)

# install_argo builds in a module of its own. This version has known vulnerabilities: it may run
# only in the test's closed network. A build without optimization takes less time.
install_argo() (
  module=github.com/argoproj/argo-workflows/v4
  export CGO_ENABLED=0 GOFLAGS=-buildvcs=false
  mkdir argo && cd argo
  go mod init tools
  go get -tool "$module/cmd/workflow-controller@$1" "$module/cmd/argoexec@$1"
  # The module lacks a file for Linux. The one for macOS has only calls that Linux has, too.
  cp -r --no-preserve=mode "$(go list -m -f '{{.Dir}}' $module)" source
  cp source/workflow/executor/osspecific/signal_{darwin,linux}.go
  go mod edit -replace $module=./source
  go build -gcflags='all=-N -l -dwarf=false' -ldflags='-s -w' -o bin/ tool
)

# install_keda builds the operator with only the scaler that the chart uses. The others would need
# the client libraries of dozens of services.
install_keda() (
  export CGO_ENABLED=0 GOFLAGS='-buildvcs=false -mod=mod'
  cp -r --no-preserve=mode "$1" keda && cd keda
  echo "const $(grep -ho 'externalMetricType *= .*' pkg/scalers/*.go)" >>pkg/scalers/scaler.go
  find pkg/scalers -maxdepth 1 -name '*.go' ! -name scaler.go ! -name metrics_api_scaler.go -delete
  sed -i '/TRIGGERS-START/,/TRIGGERS-END/{/case "metrics-api"/{n;b};/case "/d;/return scalers\./d}' pkg/scaling/scalers_builder.go
  go build -gcflags='all=-N -l -dwarf=false' -ldflags='-s -w' -o bin/keda ./cmd/operator
)

# provide FOLDER VERSION...: fills the folder, unless it has these versions.
provide() {
  [ "$(cat "$1/.complete" 2>/dev/null)" != "$*" ] || return 0
  echo "== install $*"
  rm -rf "$1"
  "install_$1" "${@:2}"
  echo "$*" >"$1/.complete"
}

provide conda kubernetes-{server,node,client}=1.34.3 kubernetes-helm=4.2.0 etcd=3.4.16 coredns=1.8.4
# Debian removes the old revisions of a version.
provide debian 'containerd=1.6.20*' 'runc=1.1.5*' 'containernetworking-plugins=1.1.1*'
mkdir -p bin
ln -sfr {conda,debian/usr}/bin/* debian/usr/sbin/runc "$minio" bin/
for part; do
  case $part in
    argo) provide argo v4.0.5 ;;
    keda) provide keda "$keda" ;;
    *) continue ;;
  esac
  ln -sfr "$part"/bin/* bin/
done
